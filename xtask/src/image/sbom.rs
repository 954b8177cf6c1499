//! The licences of a program, and its bill of materials in the format CycloneDX 1.5, for security scanners.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result};
use fs_err as fs;
use local_cluster::command;
use local_cluster::project::Project;
use serde_json::{Value, json};

/// Cargo's name for the target of this machine.
pub(crate) const HOST: &str = "host-tuple";

/// `cargo xtask licenses`: writes the documents that `deploy/Dockerfile` adds to each program.
pub(crate) fn write_documents(project: &Project) -> Result<()> {
    let metadata = metadata(project, HOST)?;
    for program in ["zabra", "zabra-operator"] {
        let dir = project.target.join("licenses").join(program);
        fs::create_dir_all(&dir)?;
        let texts = licenses(&project.root, &metadata, program)?;
        fs::write(dir.join("LICENSES"), texts)?;
        let bill = sbom(&metadata, program)?;
        fs::write(dir.join(format!("{program}.cdx.json")), bill)?;
    }
    Ok(())
}

/// The output of `cargo metadata` for a target.
pub(crate) fn metadata(project: &Project, target: &str) -> Result<Value> {
    let mut cargo = command::cargo();
    cargo
        .args(["metadata", "--format-version=1", "--locked", "--filter-platform", target])
        .current_dir(&project.root);
    serde_json::from_str(&command::output(&mut cargo)?)
        .context("parse the output of `cargo metadata`")
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A package of `cargo metadata`, and those that it uses at run time.
struct Package<'a> {
    manifest: &'a Value,
    dependencies: Vec<&'a Value>,
}

/// A program's package, and all packages in the program. Omits those that only build or test it.
fn packages<'a>(metadata: &'a Value, program: &str) -> Result<(&'a Value, Vec<Package<'a>>)> {
    let (all, nodes) = (list(&metadata["packages"]), list(&metadata["resolve"]["nodes"]));
    let find = |items: &'a [Value], id: &Value| items.iter().find(|item| item["id"] == *id);
    let root = all.iter().find(|package| package["name"] == program);
    let root = root.with_context(|| format!("`cargo metadata` contains no package {program}"))?;
    let mut found = BTreeMap::new();
    let mut pending = vec![root];
    while let Some(manifest) = pending.pop() {
        found.entry(text(&manifest["id"])).or_insert_with(|| {
            let dependencies: Vec<&Value> = find(nodes, &manifest["id"])
                .into_iter()
                .flat_map(|node| list(&node["deps"]))
                .filter(|used| list(&used["dep_kinds"]).iter().any(|kind| kind["kind"].is_null()))
                .filter_map(|used| find(all, &used["pkg"]))
                .collect();
            pending.extend(&dependencies);
            Package { manifest, dependencies }
        });
    }
    Ok((root, found.into_values().collect()))
}

/// The project's licence, and the licences and notices of a program's dependencies. Most of them must accompany a
/// compiled program.
pub(crate) fn licenses(root: &Path, metadata: &Value, program: &str) -> Result<Vec<u8>> {
    let mut users_by_text = BTreeMap::<String, BTreeSet<String>>::new();
    for Package { manifest, .. } in packages(metadata, program)?.1 {
        // Only the project's own packages have no source.
        if manifest["source"].is_null() {
            continue;
        }
        let dir = Path::new(text(&manifest["manifest_path"])).with_file_name("");
        let mut texts = read_licenses(&dir)?;
        if texts.is_empty() {
            let license = text(&manifest["license"]);
            texts.push(format!("The package has no licence file, and names {license}."));
        }
        for content in texts {
            let user = format!("{} {}", text(&manifest["name"]), text(&manifest["version"]));
            users_by_text.entry(content).or_default().insert(user);
        }
    }
    let mut all = format!("==> {program}\n\n{}", fs::read_to_string(root.join("LICENSE"))?);
    for (content, users) in users_by_text {
        all += &format!("\n==> {}\n\n{content}\n", Vec::from_iter(users).join(", "));
    }
    Ok(all.into_bytes())
}

/// Also reads subdirectories, where packages keep C code of other authors.
fn read_licenses(dir: &Path) -> Result<Vec<String>> {
    const PREFIXES: [&str; 4] = ["LICEN", "COPYING", "COPYRIGHT", "NOTICE"];
    let mut texts = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_uppercase();
        if entry.file_type()?.is_dir() {
            texts.extend(read_licenses(&entry.path())?);
        } else if PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            texts.push(String::from_utf8_lossy(&fs::read(entry.path())?).trim().to_owned());
        }
    }
    Ok(texts)
}

/// The bill of materials of a program.
pub(crate) fn sbom(metadata: &Value, program: &str) -> Result<Vec<u8>> {
    let (root, packages) = packages(metadata, program)?;
    let link = |package: &Value| {
        let (name, version) = (text(&package["name"]), text(&package["version"]));
        format!("pkg:cargo/{name}@{version}")
    };
    let component = |kind: &str, package: &Value| {
        // Older packages write `MIT/Apache-2.0`, which is no SPDX expression.
        let license = text(&package["license"]).replace('/', " OR ");
        json!({
            "type": kind, "bom-ref": link(package), "purl": link(package),
            "name": package["name"], "version": package["version"],
            "licenses": [{"expression": license}],
        })
    };
    let components: Vec<Value> = packages
        .iter()
        .filter(|package| package.manifest["id"] != root["id"])
        .map(|package| component("library", package.manifest))
        .collect();
    let relations: Vec<Value> = packages
        .iter()
        .map(|package| {
            let used: Vec<String> = package.dependencies.iter().copied().map(link).collect();
            json!({"ref": link(package.manifest), "dependsOn": used})
        })
        .collect();
    let sbom = json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": component("application", root)},
        "components": components,
        "dependencies": relations,
    });
    Ok(sbom.to_string().into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bill_of_materials_contains_no_dependencies_of_tests() {
        let package =
            |name: &str| json!({"id": name, "name": name, "version": "1.0.0", "license": "MIT"});
        let dependency =
            |name: &str, kind: Value| json!({"pkg": name, "dep_kinds": [{"kind": kind}]});
        let metadata = json!({
            "packages": [package("server"), package("tokio"), package("mio"), package("proptest")],
            "resolve": {"nodes": [
                {"id": "server", "deps": [dependency("tokio", Value::Null), dependency("proptest", json!("dev"))]},
                {"id": "tokio", "deps": [dependency("mio", Value::Null)]},
                {"id": "mio", "deps": []},
            ]},
        });
        let sbom = sbom(&metadata, "server").expect("a bill of materials");
        let sbom: Value = serde_json::from_slice(&sbom).expect("JSON");
        assert_eq!(sbom["metadata"]["component"]["name"], "server");
        let names: Vec<&Value> = sbom["components"]
            .as_array()
            .expect("a list")
            .iter()
            .map(|component| &component["purl"])
            .collect();
        assert_eq!(names, ["pkg:cargo/mio@1.0.0", "pkg:cargo/tokio@1.0.0"]);
        let relations = json!([
            {"ref": "pkg:cargo/mio@1.0.0", "dependsOn": []},
            {"ref": "pkg:cargo/server@1.0.0", "dependsOn": ["pkg:cargo/tokio@1.0.0"]},
            {"ref": "pkg:cargo/tokio@1.0.0", "dependsOn": ["pkg:cargo/mio@1.0.0"]},
        ]);
        assert_eq!(sbom["dependencies"], relations);
    }
}
