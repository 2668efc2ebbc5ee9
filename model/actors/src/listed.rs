//! Enums that can list their variants. `strum` would bring a second version of the macro parser into the first build of
//! `check`, and `cargo test` would then build every crate again that uses it.

/// Defines an enum and its constant `ALL`. If the variants have names (`Variant = "name"`), it also defines `NAMES` and
/// `name`.
macro_rules! listed {
    ($(#[$meta:meta])* pub enum $enum:ident { $($(#[$doc:meta])* $variant:ident,)* }) => {
        $(#[$meta])*
        pub enum $enum { $($(#[$doc])* $variant,)* }

        impl $enum {
            /// All variants, in the order of their discriminants.
            pub const ALL: [$enum; [$($enum::$variant),*].len()] = [$($enum::$variant),*];
        }
    };
    ($(#[$meta:meta])* pub enum $enum:ident { $($(#[$doc:meta])* $variant:ident = $name:literal,)* }) => {
        listed! { $(#[$meta])* pub enum $enum { $($(#[$doc])* $variant,)* } }

        impl $enum {
            /// Names of all variants, in the order of their discriminants.
            pub const NAMES: &[&str] = &[$($name),*];

            /// Returns the name that tables and the command line use.
            pub fn name(self) -> &'static str {
                Self::NAMES[self as usize]
            }
        }
    };
}

pub(crate) use listed;
