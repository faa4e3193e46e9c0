//! A macro for the enums that a restore reports.

/// Declares an enum whose variants have a name for JSON output and a description for people.
macro_rules! described_enum {
    ($(#[$doc:meta])* $enum:ident; $($variant:ident = $name:literal: $text:literal,)*) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $enum {
            $(#[doc = $text] $variant,)*
        }

        impl $enum {
            /// All variants.
            pub const ALL: &[$enum] = &[$($enum::$variant,)*];

            /// The name in JSON output.
            pub const fn name(self) -> &'static str {
                match self {
                    $($enum::$variant => $name,)*
                }
            }

            /// A human-readable description.
            pub const fn text(self) -> &'static str {
                match self {
                    $($enum::$variant => $text,)*
                }
            }
        }
    };
}

pub(super) use described_enum;
