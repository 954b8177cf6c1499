//! Definitions of zoo.cfg's keys: name, values, default and documentation.

use crate::apache::{self, Substitute};
use crate::error::ConfigError;
use crate::memory;
use crate::settings::RawSettings;
use std::fmt::Display;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

/// The maximum of most counts. The sum of two fits in a `u32`, and their product in a `u64`.
pub(crate) const COUNT_MAX: u32 = i32::MAX as u32;

/// What is wrong with a value, as the rest of a sentence that begins with the value.
struct InvalidValue(String);

type Parse<T> = Box<dyn Fn(&str) -> Result<Option<T>, InvalidValue>>;
type FindSubstitute = Box<dyn Fn(&str) -> Option<Substitute>>;

/// The definition of a section's field: how it is read and documented.
pub(crate) struct Key<T> {
    /// Without the prefix `zookeeper.`; empty for a field that is computed from other keys.
    name: &'static str,
    /// The value if the key is not set.
    pub(crate) default: T,
    /// Turns text into a value. `None` means the default.
    parse: Parse<T>,
    /// Replaces an odd value with which Apache's server starts, before it is parsed.
    substitute: FindSubstitute,
    values: String,
    shown_default: String,
    only_here: bool,
}

/// A key as the reference page shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyInfo {
    /// The name in zoo.cfg.
    pub name: &'static str,
    /// What it does, with its unit.
    pub text: String,
    /// The values it takes.
    pub values: String,
    /// The value if it is not set.
    pub default: String,
    /// Whether Apache's server lacks this key.
    pub only_here: bool,
}

impl<T: 'static> Key<T> {
    fn new(
        name: &'static str,
        default: T,
        shown_default: impl Display,
        values: impl Display,
        parse: impl Fn(&str) -> Result<Option<T>, InvalidValue> + 'static,
    ) -> Self {
        Key {
            name,
            default,
            parse: Box::new(parse),
            substitute: Box::new(|_| None),
            values: values.to_string(),
            shown_default: shown_default.to_string(),
            only_here: false,
        }
    }

    /// Marks a key that Apache's server does not have.
    pub(crate) fn only_here(self) -> Self {
        Key { only_here: true, ..self }.substituting(|_| None)
    }

    /// Sets which values are replaced, with a warning.
    pub(crate) fn substituting(self, find: impl Fn(&str) -> Option<Substitute> + 'static) -> Self {
        Key { substitute: Box::new(find), ..self }
    }

    /// Replaces these `words`, in any case, by `value`.
    pub(crate) fn with_synonyms(self, words: &'static [&'static str], value: &'static str) -> Self {
        let Self { substitute: others, .. } = self;
        let substitute = move |text: &str| {
            let is_synonym = words.iter().any(|word| word.eq_ignore_ascii_case(text));
            is_synonym.then(|| Substitute::Value(value.into())).or_else(|| others(text))
        };
        Key { substitute: Box::new(substitute), ..self }
    }

    /// Refuses an empty value, which usually comes from a variable that is not set.
    pub(crate) fn not_empty(self) -> Self {
        let parse = self.parse;
        let parse = move |text: &str| match text {
            "" => Err(InvalidValue("must not be empty".to_owned())),
            text => parse(text),
        };
        Key { parse: Box::new(parse), ..self }
    }

    /// Describes a default that depends on other keys or on the machine.
    pub(crate) fn default_text(mut self, text: &str) -> Self {
        text.clone_into(&mut self.shown_default);
        self
    }

    /// Makes the field an [`Option`], which is `None` if the key is not set.
    pub(crate) fn optional(self) -> Key<Option<T>> {
        let Self { name, parse, substitute, values, only_here, .. } = self;
        let parse = move |text: &str| parse(text).map(|value| value.map(Some));
        Key { substitute, only_here, ..Key::new(name, None, "", values, parse) }
    }

    /// The key's value in `settings`, or its default.
    pub(crate) fn read(self, settings: &mut RawSettings) -> Result<T, ConfigError> {
        let Some(setting) = settings.take(self.name).cloned() else {
            return Ok(self.default);
        };
        let written = &setting.value;
        let mut report = |used: &str| {
            if settings.reloaded_keys.contains(self.name) {
                return Err(setting.wrong(format!(
                    "`{written}` is invalid, and would count as {used} after a restart"
                )));
            }
            let problem =
                format!("`{written}` counts as {used}, for compatibility with Apache's server");
            settings.warn(self.name, problem);
            Ok(())
        };
        let parsed = match (self.substitute)(written) {
            None => (self.parse)(written),
            Some(Substitute::Value(text)) => {
                report(&text)?;
                (self.parse)(&text)
            }
            Some(Substitute::Default) => {
                report(format!("the default {}", self.shown_default).trim_end())?;
                Ok(None)
            }
        };
        match parsed {
            Ok(value) => Ok(value.unwrap_or(self.default)),
            Err(InvalidValue(problem)) => Err(setting.wrong(format!("`{written}` {problem}"))),
        }
    }

    /// The key's entry in the reference page. `None` for a field that is computed from other keys.
    pub(crate) fn info(&self, doc: &str) -> Option<KeyInfo> {
        let lines = doc.lines().map(str::trim).collect::<Vec<_>>();
        (!self.name.is_empty()).then(|| KeyInfo {
            name: self.name,
            text: lines.join(" ").trim().to_owned(),
            values: self.values.clone(),
            default: self.shown_default.clone(),
            only_here: self.only_here,
        })
    }
}

/// An eighth of the memory that this process may use, but at least `bytes_min`.
pub(crate) fn eighth_of_memory(bytes_min: usize) -> usize {
    let usable = usize::try_from(memory::usable_bytes()).unwrap_or(usize::MAX);
    (usable / 8).max(bytes_min)
}

/// A field that is computed from other keys.
pub(crate) fn computed<T: 'static>(value: T) -> Key<T> {
    Key::new("", value, "", "", |_| Ok(None))
}

/// A whole number.
pub(crate) fn number<N>(name: &'static str, low: N, high: N, default: N) -> Key<N>
where
    N: FromStr + PartialOrd + Display + Copy + TryInto<i64> + 'static,
{
    // The reference page omits bounds of ten or more digits: most are only the type's limits.
    let values = match (low.to_string(), high.to_string()) {
        (low, high) if high.len() < 10 => format!("{low} to {high}"),
        (low, _) if low.len() < 10 => format!("{low} or more"),
        _ => "a whole number".to_owned(),
    };
    Key::new(name, default, default, values, move |text| {
        // Apache's manual writes `jute.maxbuffer` in hexadecimal, which `Integer.getInteger` accepts.
        let hexadecimal = text.strip_prefix("0x").and_then(|hex| u64::from_str_radix(hex, 16).ok());
        let text = hexadecimal.map_or_else(|| text.to_owned(), |number| number.to_string());
        let number = text.parse().ok().filter(|n| (low..=high).contains(n));
        let number = number
            .ok_or_else(|| InvalidValue(format!("must be a whole number from {low} to {high}")));
        number.map(Some)
    })
    .substituting(move |text| {
        let [low, high] = [low, high].map(|bound| bound.try_into().unwrap_or(i64::MAX));
        apache::substitute_number(name, text, low, high)
    })
}

/// A number of KiB, which the field contains in bytes. A negative number becomes 0.
pub(crate) fn kibibytes(name: &'static str, low: i64, high: i64, default: i64) -> Key<u64> {
    let bytes = |kib: i64| u64::try_from(kib).unwrap_or(0) * 1024;
    let Key { parse, substitute, values, .. } = number(name, low, high, default);
    let parse = move |text: &str| parse(text).map(|kib| kib.map(bytes));
    Key::new(name, bytes(default), default, values, parse).substituting(substitute)
}

/// Hours, or a number with a unit, as from Apache's 3.10 on. Source: `Time.java` parseTimeInterval.
pub(crate) fn hours(name: &'static str) -> Key<Duration> {
    const VALUES: &str = "hours, or a number with ms, s, m, h or d";
    fn parse_ms(text: &str) -> Option<i64> {
        let digits = text.trim_end_matches(char::is_alphabetic);
        let unit_ms = match text[digits.len()..].to_ascii_lowercase().as_str() {
            "ms" => 1,
            "s" => 1000,
            "m" => 60_000,
            "h" | "" => 3_600_000,
            "d" => 86_400_000,
            _ => return None,
        };
        Some(i64::from(digits.parse::<i32>().ok()?) * unit_ms)
    }
    Key::new(name, Duration::ZERO, 0, VALUES, |text| {
        let ms = parse_ms(text).and_then(|ms| ms.try_into().ok());
        let ms = ms.ok_or_else(|| InvalidValue(format!("must be {VALUES}")))?;
        Ok(Some(Duration::from_millis(ms)))
    })
    .substituting(|text| (parse_ms(text)? < 0).then_some(Substitute::Default))
}

/// A number that may have a fraction.
pub(crate) fn fraction(name: &'static str, low: f64, high: f64, default: f64) -> Key<f64> {
    let values = match high {
        f64::MAX => "a number".to_owned(),
        _ => format!("a number from {low} to {high}"),
    };
    Key::new(name, default, default, values.clone(), move |text| {
        let number = text.parse().ok().filter(|n| (low..=high).contains(n));
        let number = number.ok_or_else(|| InvalidValue(format!("must be {values}")));
        number.map(Some)
    })
    .substituting(move |text| {
        // Source: `Double.parseDouble`.
        let digits = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
        match digits.parse::<f64>() {
            Ok(number) if digits == text && (low..=high).contains(&number) => None,
            Ok(number) if number.is_finite() => {
                Some(Substitute::Value(number.clamp(low, high).to_string()))
            }
            _ => Some(Substitute::Default),
        }
    })
}

/// `true` or `false`.
pub(crate) fn flag(name: &'static str, default: bool) -> Key<bool> {
    strict_flag(name, default).substituting(move |text| apache::substitute_flag(name, text))
}

/// A flag that turns on a protection. Apache's server reads every word but `true` as false, even
/// `yes`. Here `no`, `off` and `0` count as false with a warning, and other words are errors.
pub(crate) fn protection(name: &'static str, default: bool) -> Key<bool> {
    strict_flag(name, default).with_synonyms(&["no", "off", "0"], "false")
}

/// `true` or `false`, in any case, and nothing else.
pub(crate) fn strict_flag(name: &'static str, default: bool) -> Key<bool> {
    Key::new(name, default, default, "true, false", |text| {
        let value = text.to_ascii_lowercase().parse();
        value.map(Some).map_err(|_| InvalidValue("must be true or false".to_owned()))
    })
}

/// `yes` or `no`, which some old keys use. As on Apache's server, only the exact opposite of the
/// default changes the value. So `skipACL=true` leaves ACLs on.
pub(crate) fn yes_no(name: &'static str, default: bool) -> Key<bool> {
    let (shown, other) = if default { ("yes", "no") } else { ("no", "yes") };
    Key::new(name, default, shown, "yes, no", move |text| Ok((text == other).then_some(!default)))
        .substituting(move |text| {
            let is_plain = text == shown || text == other || text.parse() == Ok(default);
            (!is_plain).then_some(Substitute::Default)
        })
}

/// Any text. Empty text means the default.
pub(crate) fn text(name: &'static str, default: &str) -> Key<String> {
    Key::new(name, default.to_owned(), default, "text", |text| {
        Ok((!text.is_empty()).then(|| text.to_owned()))
    })
}

/// The path of a file or directory.
pub(crate) fn path(name: &'static str) -> Key<PathBuf> {
    Key::new(name, PathBuf::new(), "", "path", |text| Ok((!text.is_empty()).then(|| text.into())))
}

/// Values separated by commas, which `values` describes. By default there are none.
pub(crate) fn list<T: std::str::FromStr + 'static>(
    name: &'static str,
    values: &str,
) -> Key<Vec<T>> {
    let problem = format!("is not a list of {values}");
    Key::new(name, Vec::new(), "", values, move |text| {
        let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
        let items = items.map(|item| item.parse().map_err(|_| InvalidValue(problem.clone())));
        items.collect::<Result<_, _>>().map(Some)
    })
}

/// Words separated by commas.
pub(crate) fn words(name: &'static str, default: &[&str]) -> Key<Vec<String>> {
    let owned = default.iter().map(|&word| word.to_owned()).collect();
    let split = |text: &str| {
        let words = text.split(',').map(str::trim).filter(|word| !word.is_empty());
        Ok(Some(words.map(str::to_owned).collect()))
    };
    Key::new(name, owned, default.join(","), "words between commas", split)
}

/// One of a few words, in any case; the first is the default.
pub(crate) fn choice<T: Copy + 'static>(
    name: &'static str,
    choices: &'static [(&'static str, T)],
) -> Key<T> {
    let (shown, default) = choices[0];
    let mut words: Vec<&str> = choices.iter().map(|(word, _)| *word).collect();
    words.retain(|word| !word.is_empty());
    Key::new(name, default, shown, words.join(", "), move |text| {
        let found = choices.iter().find(|(word, _)| word.eq_ignore_ascii_case(text));
        let found = found.map(|(_, value)| Some(*value));
        found.ok_or_else(|| InvalidValue(format!("must be {}", words.join(" or "))))
    })
}

/// A value whose text another module parses.
pub(crate) fn named<T: Copy + 'static>(
    name: &'static str,
    shown_default: &'static str,
    default: T,
    values: &'static str,
    parse: fn(&str) -> Option<T>,
) -> Key<T> {
    Key::new(name, default, shown_default, values, move |text| {
        let value = parse(text).map(Some);
        value.ok_or_else(|| InvalidValue(format!("must be one of {values}")))
    })
}

/// Defines a section of zoo.cfg once: the struct that the server's modules use, its defaults, how
/// it is read, and what the reference page says.
macro_rules! section {
    (
        $(#[doc = $about:literal])+
        $vis:vis struct $Section:ident {
            $( $(#[doc = $doc:literal])+ $field:ident: $type:ty = $key:expr; )+
        }
    ) => {
        $(#[doc = $about])+
        #[derive(Clone, Debug, PartialEq)]
        $vis struct $Section {
            $( $(#[doc = $doc])+ pub $field: $type, )+
        }

        impl Default for $Section {
            fn default() -> Self {
                Self { $( $field: { let key: $crate::key::Key<$type> = $key; key.default }, )+ }
            }
        }

        impl $Section {
            /// Reads the section's keys from the settings.
            pub(crate) fn read(
                settings: &mut $crate::settings::RawSettings,
            ) -> ::std::result::Result<Self, $crate::ConfigError> {
                Ok(Self { $( $field: $key.read(settings)?, )+ })
            }

            /// Documents the section's keys.
            pub(crate) fn keys() -> Vec<$crate::KeyInfo> {
                let keys = [ $( {
                    let key: $crate::key::Key<$type> = $key;
                    key.info(concat!($($doc, "\n"),+))
                }, )+ ];
                keys.into_iter().flatten().collect()
            }
        }
    };
}
pub(crate) use section;
