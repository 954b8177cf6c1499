//! Turns principals into identities. Source: `KerberosName.java`, and
//! `SaslServerCallbackHandler.java` handleAuthorizeCallback.

use crate::Principal;
use regex_lite::{Regex, RegexBuilder};
use std::str::FromStr;

/// The size of a compiled pattern. An operator checks the rules of all its clusters' authors.
const PATTERN_BYTES_MAX: usize = 128 << 10;

/// The settings that decide a principal's name in access lists.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Naming {
    /// They replace the principal's first component.
    pub rules: Rules,
    /// The realm of the rule `DEFAULT`. `None`: that of the service's keys, if they have only one.
    pub default_realm: Option<String>,
    /// Whether `/HOST` is left out.
    pub removes_host: bool,
    /// Whether `@REALM` is left out.
    pub removes_realm: bool,
}

impl Naming {
    /// The client's name in ACLs. It is the whole principal, unless the first rule that applies
    /// gives a name without `/` and `@`. Host and realm follow such a name unless the settings
    /// remove them.
    pub(crate) fn identity(&self, client: &Principal, service_realm: Option<&str>) -> String {
        let default_realm = self.default_realm.as_deref().or(service_realm);
        let short = self.rules.list.iter().find_map(|rule| rule.apply(client, default_realm));
        let Some(mut identity) = short.filter(|name| !name.contains(['/', '@'])) else {
            return client.to_string();
        };
        if !self.removes_host
            && let Some(host) = client.host.as_deref()
        {
            identity.extend(["/", host]);
        }
        if !self.removes_realm {
            identity.extend(["@", &client.realm]);
        }
        identity
    }
}

/// The value of `security.auth_to_local`.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    text: String,
    list: Vec<Rule>,
}

impl PartialEq for Rules {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl FromStr for Rules {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (mut rest, mut list) = (text.trim(), Vec::new());
        while !rest.is_empty() {
            let start = rest;
            list.push(
                Rule::parse(&mut rest).map_err(|problem| format!("at `{start}`: {problem}"))?,
            );
            rest = rest.trim_start();
        }
        Ok(Rules { text: text.to_owned(), list })
    }
}

#[derive(Clone, Debug)]
enum Rule {
    Default,
    Custom {
        components: usize,
        format: Template,
        filter: Option<Regex>,
        substitution: Option<Substitution>,
    },
}

impl Rule {
    /// Parses the rule at the start of `rest`, and removes it from there.
    fn parse(rest: &mut &str) -> Result<Self, String> {
        const SYNTAX: &str = "expected DEFAULT or RULE:[COUNT:FORMAT](FILTER)s/FROM/TO/";
        if take(rest, "DEFAULT", "").is_some() {
            return Ok(Rule::Default);
        }
        let components =
            take(rest, "RULE:[", ":").and_then(|count| count.parse().ok()).ok_or(SYNTAX)?;
        // A backslash is an ordinary character here.
        let format = take(rest, "", "]").ok_or(SYNTAX)?.replace('\\', r"\\");
        let format = Template::parse(&format, components)?;
        let filter =
            take(rest, "(", ")").map(|pattern| compile(&format!("^(?:{})$", unquote(pattern))));
        let mut substitution = None;
        if let Some(from) = take(rest, "s/", "/") {
            let from = compile(&unquote(from))?;
            let to = Template::parse(take(rest, "", "/").ok_or(SYNTAX)?, from.captures_len() - 1)?;
            substitution =
                Some(Substitution { from, to, is_global: take(rest, "g", "").is_some() });
        }
        Ok(Rule::Custom { components, format, filter: filter.transpose()?, substitution })
    }

    /// The short name of `client`; `None` if this rule does not apply to it.
    fn apply(&self, client: &Principal, default_realm: Option<&str>) -> Option<String> {
        let Rule::Custom { components, format, filter, substitution } = self else {
            return (default_realm == Some(&client.realm)).then(|| client.name.clone());
        };
        let parts: Vec<_> = [&client.realm, &client.name].into_iter().chain(&client.host).collect();
        if parts.len() - 1 != *components {
            return None;
        }

        let name = format.expand(|at| parts[at]);
        if filter.as_ref().is_some_and(|filter| !filter.is_match(&name)) {
            return None;
        }
        Some(match substitution {
            Some(substitution) => substitution.apply(&name),
            None => name,
        })
    }
}

/// Removes `start`, a text and `end` from the beginning of `rest`, and returns the text.
fn take<'a>(rest: &mut &'a str, start: &str, end: &str) -> Option<&'a str> {
    let (text, after) = rest.strip_prefix(start)?.split_once(end)?;
    *rest = after;
    Some(text)
}

fn compile(pattern: &str) -> Result<Regex, String> {
    RegexBuilder::new(pattern)
        .size_limit(PATTERN_BYTES_MAX)
        .build()
        .map_err(|error| error.to_string())
}

/// Replaces Java's `\Q…\E`, which generated rules have around realms.
fn unquote(mut rest: &str) -> String {
    let mut pattern = String::new();
    while let Some(before) = take(&mut rest, "", "\\") {
        pattern += before;
        if take(&mut rest, "Q", "").is_some() {
            let quoted = take(&mut rest, "", r"\E").unwrap_or_else(|| std::mem::take(&mut rest));
            pattern += &regex_lite::escape(quoted);
        } else {
            pattern += take(&mut rest, "\\", "").map_or("\\", |_| r"\\");
        }
    }
    pattern + rest
}

#[derive(Clone, Debug)]
struct Substitution {
    from: Regex,
    to: Template,
    is_global: bool,
}

impl Substitution {
    /// Replaces the first match in `name`, or every match if `is_global`. `Regex::replace_all`
    /// would differ from Java, which also replaces an empty match directly after another match.
    fn apply(&self, name: &str) -> String {
        let mut result = String::new();
        let mut copied = 0;
        let mut next = Some(0);
        while let Some(groups) = next.and_then(|at| self.from.captures_at(name, at))
            && let Some(found) = groups.get(0)
        {
            result += &name[copied..found.start()];
            result += &self.to.expand(|at| groups.get(at).map_or("", |group| group.as_str()));
            copied = found.end();
            let mut starts = copied + usize::from(found.is_empty())..=name.len();
            next = starts.find(|at| self.is_global && name.is_char_boundary(*at));
        }
        result + &name[copied..]
    }
}

/// A text with references such as `$1`. Source: `Matcher.appendReplacement` of the JDK.
#[derive(Clone, Debug)]
struct Template(Vec<Piece>);

#[derive(Clone, Debug)]
enum Piece {
    Literal(char),
    Reference(usize),
}

impl Template {
    /// Parses a text whose references go from `$0` to `highest`. A reference takes as many digits
    /// as keep it in that range, and a backslash makes the next character literal.
    fn parse(text: &str, highest: usize) -> Result<Self, String> {
        let (mut chars, mut pieces) = (text.chars().peekable(), Vec::new());
        while let Some(c) = chars.next() {
            pieces.push(match c {
                '\\' => Piece::Literal(chars.next().ok_or("a character must follow `\\`")?),
                '$' => {
                    let mut number: Option<usize> = None;
                    while let Some(digit) = chars.peek().and_then(|c| c.to_digit(10))
                        && let longer =
                            number.unwrap_or(0).saturating_mul(10).saturating_add(digit as usize)
                        && longer <= highest
                    {
                        number = Some(longer);
                        chars.next();
                    }
                    let problem = || format!("a number from 0 to {highest} must follow `$`");
                    Piece::Reference(number.ok_or_else(problem)?)
                }
                other => Piece::Literal(other),
            });
        }
        Ok(Template(pieces))
    }

    fn expand<'a>(&self, value: impl Fn(usize) -> &'a str) -> String {
        let mut text = String::new();
        for piece in &self.0 {
            match piece {
                Piece::Literal(c) => text.push(*c),
                Piece::Reference(number) => text += value(*number),
            }
        }
        text
    }
}
