//! A macro for enums whose variants have a stable name.

/// Declares an enum with the list `ALL` of its variants and a method that returns each variant's name, so that neither
/// can miss a variant.
macro_rules! named_enum {
    (
        $(#[$meta:meta])* pub enum $type:ident;
        $(#[$name_doc:meta])* pub const fn $name_fn:ident;
        $($(#[$variant_meta:meta])* $variant:ident $(= $number:literal)? => $name:literal,)*
    ) => {
        $(#[$meta])*
        pub enum $type {
            $($(#[$variant_meta])* $variant $(= $number)?,)*
        }

        impl $type {
            /// All variants, in the order of their declaration.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            $(#[$name_doc])*
            pub const fn $name_fn(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }
    };
}

pub(crate) use named_enum;
