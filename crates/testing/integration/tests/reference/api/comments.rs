//! Turns the comments of the protos into Markdown, in which the names of calls, messages and errors are links.

use conclave_formats::Reason;
use conclave_testkit::generated_pages::cell;
use prost_reflect::FileDescriptor;
use std::collections::BTreeMap;

pub struct Comments {
    /// The link target of each name that a code span can contain.
    targets: BTreeMap<String, String>,
    /// What has no comment although it needs one.
    pub missing: Vec<String>,
}

impl Comments {
    pub fn new(mut targets: BTreeMap<String, String>) -> Comments {
        targets.extend(Reason::ALL.iter().map(|it| {
            (it.to_string(), format!("../../errors/README.md#{}", it.as_str().to_lowercase()))
        }));
        Comments { targets, missing: Vec::new() }
    }

    /// Returns the comment on the item at `path` of `file`, with one line for each paragraph.
    pub fn optional(&self, file: &FileDescriptor, path: &[i32]) -> Option<String> {
        let locations = &file.file_descriptor_proto().source_code_info.as_ref()?.location;
        let comment = locations.iter().find(|it| it.path == path)?.leading_comments().trim();
        let paragraphs: Vec<_> = comment.split("\n\n").map(|it| self.linked(&cell(it))).collect();
        Some(paragraphs.join("\n\n")).filter(|it| !it.is_empty())
    }

    /// Like [`Comments::optional`], and notes `name` if it has no comment.
    pub fn required(&mut self, name: &str, file: &FileDescriptor, path: &[i32]) -> String {
        let comment = self.optional(file, path);
        self.missing.extend(comment.is_none().then(|| name.to_owned()));
        comment.unwrap_or_default()
    }

    /// Returns `name` in a code span, as a link if it or its part before a dot has a target.
    pub fn link(&self, name: &str) -> String {
        let owner = name.split('.').next().unwrap_or(name);
        match self.targets.get(name).or_else(|| self.targets.get(owner)) {
            Some(target) => format!("[`{name}`]({target})"),
            None => format!("`{name}`"),
        }
    }

    fn linked(&self, text: &str) -> String {
        let mut linked = String::new();
        for (at, part) in text.split('`').enumerate() {
            // Many actions have the name of a call.
            let is_action = linked.ends_with("action ") || linked.ends_with("` or ");
            match at % 2 {
                0 => linked += part,
                _ if is_action => linked += &format!("`{part}`"),
                _ => linked += &self.link(part),
            }
        }
        linked
    }
}
