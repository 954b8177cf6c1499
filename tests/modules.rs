//! The top-level modules of each crate form no circle, so that a reader can understand them one
//! after the other. Tests and doc comments may refer to any module.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// For each top-level module, the other ones that it uses.
type Graph = BTreeMap<String, BTreeSet<String>>;

fn tokens(text: &str) -> Vec<TokenTree> {
    text.parse::<TokenStream>().expect("valid Rust").into_iter().collect()
}

fn is_word(token: &TokenTree, word: &str) -> bool {
    matches!(token, TokenTree::Ident(name) if name == word)
}

fn is_sign(token: &TokenTree, sign: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == sign)
}

fn is_block(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Brace)
}

/// Removes each item that has `#[cfg(test)]` or `#[cfg(any(test, …))]`.
fn without_tests(all: impl IntoIterator<Item = TokenTree>) -> Vec<TokenTree> {
    let mut kept = Vec::new();
    let mut is_skipping = false;
    for token in all {
        let is_attribute = kept.last().is_some_and(|last| is_sign(last, '#'));
        if is_skipping {
            is_skipping = !(is_sign(&token, ';') || is_block(&token));
        } else if is_attribute {
            let text = token.to_string().replace(' ', "");
            is_skipping = text == "[cfg(test)]" || text.starts_with("[cfg(any(test,");
            kept.pop();
        } else {
            kept.push(token);
        }
    }
    kept
}

/// All identifiers, also those within brackets.
fn words(tokens: &[TokenTree]) -> Vec<String> {
    let mut found = Vec::new();
    for token in tokens {
        match token {
            TokenTree::Ident(name) => found.push(name.to_string()),
            TokenTree::Group(group) => found.extend(words(&Vec::from_iter(group.stream()))),
            TokenTree::Punct(_) | TokenTree::Literal(_) => {}
        }
    }
    found
}

/// The names at the crate's root that the tokens use: `a` and `b` in `crate::{a::x, b}`. `depth` is
/// the number of `super::` that also lead there.
fn names_at_root(tokens: &[TokenTree], depth: usize) -> Vec<String> {
    let mut names = Vec::new();
    let mut supers = 0;
    for (index, token) in tokens.iter().enumerate() {
        if let TokenTree::Group(group) = token {
            names.extend(names_at_root(&without_tests(group.stream()), depth));
        }
        if is_word(token, "super") {
            supers += 1;
        } else if !is_sign(token, ':') {
            supers = 0;
        }

        let is_root = is_word(token, "crate") || (is_word(token, "super") && supers == depth);
        match &tokens[index + 1..] {
            [colon, _, TokenTree::Ident(name), ..] if is_root && is_sign(colon, ':') => {
                names.push(name.to_string());
            }
            [colon, _, TokenTree::Group(list), ..] if is_root && is_sign(colon, ':') => {
                let list = Vec::from_iter(list.stream());
                let paths = list.split(|token| is_sign(token, ','));
                names.extend(paths.filter_map(|path| path.first().map(ToString::to_string)));
            }
            _ => {}
        }
    }
    names
}

/// The modules that have a file of their own: `a` in `mod a;`.
fn declared_modules(tokens: &[TokenTree]) -> Vec<String> {
    let declarations =
        tokens.windows(3).filter(|three| is_word(&three[0], "mod") && is_sign(&three[2], ';'));
    declarations.map(|three| three[1].to_string()).collect()
}

fn read_without_tests(file: &Path) -> Vec<TokenTree> {
    let text =
        fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    without_tests(tokens(&text))
}

/// A module's file, or one for each system if attributes in `lib.rs` choose it.
fn files_of(dir: &Path, module: &str) -> Vec<PathBuf> {
    let usual = [format!("{module}.rs"), format!("{module}/mod.rs")].map(|name| dir.join(name));
    if let Some(file) = usual.into_iter().find(|file| file.exists()) {
        return vec![file];
    }

    let root = fs::read_to_string(dir.join("lib.rs")).unwrap_or_default();
    let names = root.split("path = \"").skip(1).filter_map(|rest| rest.split('"').next());
    let files = Vec::from_iter(names.map(|name| dir.join(name)));
    assert!(!files.is_empty(), "{} has no file of the module {module}", dir.display());
    files
}

/// The names at the crate's root that a module in `dir` uses, with its own modules.
fn names_used_by(dir: &Path, module: &str, depth: usize) -> Vec<String> {
    let own_dir = dir.join(module);
    let files = files_of(dir, module);
    let tokens = Vec::from_iter(files.iter().flat_map(|file| read_without_tests(file)));

    let mut names = names_at_root(&tokens, depth);
    for child in declared_modules(&tokens) {
        names.extend(names_used_by(&own_dir, &child, depth + 1));
    }
    names
}

fn graph_of_crate(src: &Path) -> Graph {
    let root = read_without_tests(&src.join("lib.rs"));
    let modules = declared_modules(&root);

    // The module behind each name of the root.
    let mut owners = BTreeMap::new();
    // The module of a `pub use module::*`, which has all other types.
    let mut of_glob = None;
    for item in root.split(|token| is_sign(token, ';')) {
        let words = words(item);
        let path = words.iter().skip_while(|word| *word != "use").skip(1);
        let mut path = path.skip_while(|word| *word == "crate");
        if let Some(module) = path.next().filter(|first| modules.contains(first)) {
            owners.extend(path.map(|name| (name.clone(), module.clone())));
            if item.last().is_some_and(|last| is_sign(last, '*')) {
                of_glob = Some(module.clone());
            }
        }
    }
    owners.extend(modules.iter().map(|module| (module.clone(), module.clone())));

    let mut graph = Graph::new();
    for module in &modules {
        let names = names_used_by(src, module, 1);
        let used = names.iter().filter_map(|name| owners.get(name).or(of_glob.as_ref()));
        graph.insert(module.clone(), used.filter(|used| *used != module).cloned().collect());
    }
    graph
}

/// What remains after removing, again and again, the modules that use no other or that none uses.
fn circles(mut graph: Graph) -> Graph {
    loop {
        let used: BTreeSet<String> = graph.values().flatten().cloned().collect();
        let is_at_an_end = |module: &&String| graph[*module].is_empty() || !used.contains(*module);
        let Some(removed) = graph.keys().find(is_at_an_end).cloned() else {
            return graph;
        };

        graph.remove(&removed);
        for uses in graph.values_mut() {
            uses.remove(&removed);
        }
    }
}

/// The directories `src` of the operator, the server and the server's crates.
fn sources() -> Vec<PathBuf> {
    let entries = fs::read_dir("server").expect("the directory of the server");
    let crates = entries.map(|entry| entry.expect("an entry").path().join("src"));
    let all = crates.chain(["src", "server/src"].map(PathBuf::from));
    all.filter(|src| src.join("lib.rs").exists()).collect()
}

#[test]
fn the_top_level_modules_of_a_crate_form_no_circle() {
    let mut found = BTreeMap::from_iter(sources().into_iter().map(|src| {
        let circles = circles(graph_of_crate(&src));
        (src, circles)
    }));
    assert!(found.contains_key(Path::new("server/storage/src")), "{found:?}");

    found.retain(|_, circles| !circles.is_empty());
    assert!(found.is_empty(), "these modules use each other: {found:#?}");
}

#[test]
fn a_circle_is_found_through_lists_re_exports_and_super_but_not_through_tests() {
    let src = tempfile::tempdir().expect("a directory");
    fs::create_dir(src.path().join("c")).expect("a directory");
    for (file, text) in [
        ("lib.rs", "mod a; mod b; mod c; mod d; pub use b::{B, Other};"),
        ("a.rs", "use crate::{d::D, B};"),
        ("b.rs", "fn f() { super::c::f() }"),
        ("c/mod.rs", "mod inner;"),
        ("c/inner.rs", "use super::super::a; use super::d;"),
        ("d.rs", "/// [`crate::a`]\nstruct D; #[cfg(test)] mod tests { use crate::a; }"),
    ] {
        fs::write(src.path().join(file), text).expect("a file");
    }

    let found = circles(graph_of_crate(src.path()));
    assert_eq!(format!("{found:?}"), r#"{"a": {"b"}, "b": {"c"}, "c": {"a"}}"#);
}
