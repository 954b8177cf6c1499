//! JSON in the layout of Apache's AdminServer. Scripts read it with `grep '"error" : null'`, so each
//! field has its own line, and a space before its colon.
//! Source: `JsonOutputter.java`, which uses Jackson's `DefaultPrettyPrinter`.

use serde::Serialize;
use serde_json::Serializer;
use serde_json::ser::Formatter;
use std::io::{self, Write};

/// Appends `value` to `text`.
pub(super) fn write_json(text: &mut Vec<u8>, value: &impl Serialize) -> serde_json::Result<()> {
    value.serialize(&mut Serializer::with_formatter(text, Layout::default()))
}

#[derive(Default)]
struct Layout {
    /// Open objects. Arrays do not indent.
    depth: usize,
    /// Whether the innermost open object has a field.
    has_field: bool,
}

impl Layout {
    fn begin_line<W: ?Sized + Write>(&self, out: &mut W) -> io::Result<()> {
        write!(out, "\n{:1$}", "", 2 * self.depth)
    }
}

impl Formatter for Layout {
    fn begin_array_value<W: ?Sized + Write>(&mut self, out: &mut W, first: bool) -> io::Result<()> {
        out.write_all(if first { b" " } else { b", " })
    }

    fn end_array<W: ?Sized + Write>(&mut self, out: &mut W) -> io::Result<()> {
        out.write_all(b" ]")
    }

    fn begin_object<W: ?Sized + Write>(&mut self, out: &mut W) -> io::Result<()> {
        self.depth += 1;
        self.has_field = false;
        out.write_all(b"{")
    }

    fn begin_object_key<W: ?Sized + Write>(&mut self, out: &mut W, first: bool) -> io::Result<()> {
        if !first {
            out.write_all(b",")?;
        }
        self.begin_line(out)
    }

    fn begin_object_value<W: ?Sized + Write>(&mut self, out: &mut W) -> io::Result<()> {
        out.write_all(b" : ")
    }

    fn end_object_value<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.has_field = true;
        Ok(())
    }

    fn end_object<W: ?Sized + Write>(&mut self, out: &mut W) -> io::Result<()> {
        self.depth -= 1;
        if self.has_field {
            self.begin_line(out)?;
        } else {
            out.write_all(b" ")?;
        }
        out.write_all(b"}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn objects_and_arrays_have_jacksons_layout() {
        let mut text = Vec::new();
        write_json(&mut text, &json!({"a": [{"b": 1}, {}], "c": [], "d": [1, 2], "e": null}))
            .unwrap();
        let expected = "{\n  \"a\" : [ {\n    \"b\" : 1\n  }, { } ],\n  \"c\" : [ ],\n  \
                        \"d\" : [ 1, 2 ],\n  \"e\" : null\n}";
        assert_eq!(String::from_utf8(text).unwrap(), expected);
    }
}
