//! Generates `docs/reference/api/`. Descriptions and fields come from the protos, actions from a node's refusals, roles from
//! the permission matrix, and errors from [`CallErrors`], which every test of the API checks.

mod comments;
mod permissions;

use comments::Comments;
use conclave_api::testing::CallErrors;
use conclave_core::access::roles::Role;
use conclave_proto::PUBLIC_DESCRIPTORS;
use conclave_testkit::generated_pages::check_folder;
use permissions::{Prober, Requirement};
use prost_reflect::{
    DescriptorPool, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    ServiceDescriptor,
};
use std::collections::{BTreeMap, BTreeSet};

const PACKAGE: &str = "conclave.v1";
const INTRODUCTION: &str = include_str!("introduction.txt");
const TYPES: &str = "# Types

This page describes the messages and enums that are fields of requests and responses. [The API's front page](README.md#types-of-fields)
says how each kind of value is written in JSON.
";

#[tokio::test]
async fn the_api_pages_are_current() {
    let pool = DescriptorPool::decode(PUBLIC_DESCRIPTORS).unwrap();
    let services: Vec<_> = pool.services().filter(|it| it.package_name() == PACKAGE).collect();
    let calls: Vec<_> = services.iter().flat_map(ServiceDescriptor::methods).collect();
    let types = field_types(&pool);
    let mut writer = Writer {
        comments: Comments::new(link_targets(&calls, &types)),
        errors: CallErrors::read(),
        requirements: BTreeMap::new(),
    };
    let prober = Prober::new().await;
    for call in &calls {
        writer.requirements.insert(call.name().to_owned(), prober.requirement(call).await);
    }
    writer.check_errors(&calls);
    let mut pages = vec![
        ("README.md".to_owned(), writer.index(&services)),
        ("types.md".to_owned(), writer.types(&types)),
    ];
    pages.extend(services.iter().map(|it| (file_name(it), writer.service(it))));
    assert_eq!(writer.comments.missing, [""; 0], "these need a comment in proto/");
    check_folder("docs/reference/api", &pages);
}

struct Writer {
    comments: Comments,
    errors: CallErrors,
    requirements: BTreeMap<String, Requirement>,
}

impl Writer {
    /// Checks that the list of errors names only calls and reasons that exist, and that each common error is explained.
    fn check_errors(&self, calls: &[MethodDescriptor]) {
        for (name, reasons) in &self.errors.0 {
            let is_common = name == CallErrors::COMMON;
            let is_known = is_common || name == "Echo" || calls.iter().any(|it| it.name() == name);
            assert!(is_known, "errors are listed for {name}, which is no call");
            for link in reasons.iter().map(|it| self.comments.link(it)) {
                assert!(link.contains("/errors/"), "{link} is no reason");
                assert!(
                    !is_common || INTRODUCTION.contains(&link),
                    "introduction.txt lacks {link}"
                );
            }
        }
    }

    fn index(&self, services: &[ServiceDescriptor]) -> String {
        let mut page = format!("{INTRODUCTION}\n## All calls\n\n| Service | Calls |\n|---|---|\n");
        for service in services {
            let calls: Vec<_> = service.methods().map(|it| self.comments.link(it.name())).collect();
            page += &format!(
                "| [{}]({}) | {} |\n",
                service.name(),
                file_name(service),
                calls.join(", ")
            );
        }
        page
    }

    fn service(&mut self, service: &ServiceDescriptor) -> String {
        let about = self.comments.required(service.name(), &service.parent_file(), service.path());
        let mut page = format!(
            "# {} service\n\n{about}\n\nEvery call can also return the [common errors](README.md#common-errors).\n\n\
             | Call | Action |\n|---|---|\n",
            service.name()
        );
        for call in service.methods() {
            let action = match &self.requirements[call.name()] {
                Requirement::Action(action) => format!("`{action}`"),
                _ => "none".to_owned(),
            };
            page +=
                &format!("| [`{}`](#{}) | {action} |\n", call.name(), call.name().to_lowercase());
        }
        page + &service.methods().map(|it| self.call(&it)).collect::<String>()
    }

    fn call(&mut self, call: &MethodDescriptor) -> String {
        let (name, route) = (call.name(), route(call));
        let about = self.comments.required(name, &call.parent_file(), call.path());
        let permission = permission(&self.requirements[name]);
        let own = self.errors.0.get(name).into_iter().flatten();
        let errors = match own.map(|it| self.comments.link(it)).collect::<Vec<_>>().join(", ") {
            none if none.is_empty() => "only the common errors".to_owned(),
            some => some,
        };
        let (request, response) =
            (self.part("Request", &call.input()), self.part("Response", &call.output()));
        format!(
            "\n## {name}\n\n{about}\n\n- **Route:** `POST {route}`\n{permission}\n- **Errors:** {errors}\n{request}{response}"
        )
    }

    fn part(&mut self, label: &str, message: &MessageDescriptor) -> String {
        format!("\n**{label}:** `{}`\n{}", message.name(), self.message(message))
    }

    fn types(&mut self, types: &BTreeMap<String, Kind>) -> String {
        let section = |(name, kind): (&String, &Kind)| match kind {
            Kind::Enum(list) => format!("\n## {name}\n{}", self.values(list)),
            _ => format!("\n## {name}\n{}", self.message(kind.as_message().unwrap())),
        };
        TYPES.to_owned() + &types.iter().map(section).collect::<String>()
    }

    fn message(&mut self, message: &MessageDescriptor) -> String {
        let file = message.parent_file();
        let mut text = paragraph(self.comments.optional(&file, message.path()));
        if message.fields().len() == 0 {
            return text + "\nThe message has no fields.\n";
        }
        text += "\n| Field | Type | Description |\n|---|---|---|\n";
        for field in message.fields() {
            let about = self.comments.required(field.full_name(), &file, field.path());
            let (kind, about) = (self.field_type(&field), about.replace("\n\n", " "));
            text += &format!("| `{}` | {kind} | {about} |\n", field.json_name());
        }
        for choice in message.oneofs().filter(|it| it.fields().len() > 1) {
            let names: Vec<_> = choice.fields().map(|it| format!("`{}`", it.json_name())).collect();
            text += &format!("\nOnly one of these fields can be set: {}.\n", names.join(", "));
        }
        text
    }

    fn values(&mut self, list: &EnumDescriptor) -> String {
        let file = list.parent_file();
        let mut text = paragraph(self.comments.optional(&file, list.path()));
        text += "\n| Value | Description |\n|---|---|\n";
        for value in list.values() {
            let about = self.comments.required(value.full_name(), &file, value.path());
            text += &format!("| `{}` | {about} |\n", value.name());
        }
        text
    }

    fn field_type(&self, field: &FieldDescriptor) -> String {
        let single = match value_kind(field) {
            Kind::Message(it) if it.full_name() == "google.protobuf.Timestamp" => {
                "timestamp".to_owned()
            }
            Kind::Message(it) => self.comments.link(it.name()),
            Kind::Enum(it) => self.comments.link(it.name()),
            scalar => format!("{scalar:?}").to_lowercase(),
        };
        match field {
            _ if field.is_map() => format!("map of {single}"),
            _ if field.is_list() => format!("list of {single}"),
            _ if field.field_descriptor_proto().proto3_optional() => format!("optional {single}"),
            _ => single,
        }
    }
}

fn permission(requirement: &Requirement) -> String {
    let action = match requirement {
        Requirement::Action(action) => *action,
        Requirement::Credential => {
            return "- **Action:** none. The call needs a valid credential, and what it permits or returns may depend on the \
                    caller's roles."
                .to_owned();
        }
        Requirement::Certificate => {
            return "- **Action:** none. The call needs the certificate that its description names.".to_owned();
        }
        Requirement::Nothing => {
            return "- **Action:** none. The call needs no credential.".to_owned();
        }
    };
    let roles: Vec<_> =
        Role::ALL.iter().filter(|it| it.permits(action)).map(Role::to_string).collect();
    let roles =
        if roles.len() == Role::ALL.len() { "every role".to_owned() } else { roles.join(", ") };
    format!("- **Action:** `{action}`\n- **Roles:** {roles}")
}

/// Returns the messages and enums of the API that are the type of some field, by name.
fn field_types(pool: &DescriptorPool) -> BTreeMap<String, Kind> {
    let messages = pool.all_messages().filter(|it| it.package_name() == PACKAGE);
    let fields = messages.flat_map(|it| it.fields().collect::<Vec<_>>());
    let named = |field: FieldDescriptor| {
        let kind = value_kind(&field);
        let full_name = match &kind {
            Kind::Message(it) => it.full_name(),
            Kind::Enum(it) => it.full_name(),
            _ => return None,
        };
        let name = full_name.strip_prefix(PACKAGE)?.trim_start_matches('.').to_owned();
        Some((name, kind))
    };
    fields.filter_map(named).collect()
}

/// Returns where each call and message is described. A request or response is described at the first call that has it.
fn link_targets(
    calls: &[MethodDescriptor],
    types: &BTreeMap<String, Kind>,
) -> BTreeMap<String, String> {
    let mut targets = BTreeMap::new();
    for call in calls.iter().rev() {
        let service = call.parent_service();
        let target = format!("{}#{}", file_name(service), call.name().to_lowercase());
        let qualified = format!("{}.{}", service.name(), call.name());
        for name in [call.name(), &qualified, call.input().name(), call.output().name()] {
            targets.insert(name.to_owned(), target.clone());
        }
    }
    let names: BTreeSet<_> = calls.iter().map(MethodDescriptor::name).collect();
    for name in types.keys() {
        assert!(!names.contains(name.as_str()), "{name} is both a call and a type");
        targets.insert(name.clone(), format!("types.md#{}", name.to_lowercase()));
    }
    targets
}

/// Returns the type of a field, or of the values of a map.
fn value_kind(field: &FieldDescriptor) -> Kind {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
        kind => kind,
    }
}

fn route(call: &MethodDescriptor) -> String {
    format!("/{}/{}", call.parent_service().full_name(), call.name())
}

fn file_name(service: &ServiceDescriptor) -> String {
    format!("{}.md", service.name().to_lowercase())
}

fn paragraph(text: Option<String>) -> String {
    text.map(|it| format!("\n{it}\n")).unwrap_or_default()
}
