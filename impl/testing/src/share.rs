//! Long tests, each as two: `some_cases` runs the same tenth of its cases, and `all_cases` is ignored unless it is
//! asked for: `cargo test --workspace --test '*' -- --ignored all_cases`.

/// Part of its cases that a long test runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Share {
    /// Every tenth case.
    Tenth,
    /// Every case.
    All,
}

impl Share {
    /// Returns the cases to run, at least one.
    pub fn of<T>(self, cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        cases
            .into_iter()
            .step_by(if self == Share::All { 1 } else { 10 })
    }

    /// Returns the cases to run of a test with many slow ones: a third of those that [`of`](Share::of) returns.
    pub fn of_many<T>(self, cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        self.of(cases)
            .step_by(if self == Share::All { 1 } else { 3 })
    }
}

/// Declares both tests for a function that takes a [`Share`]. An attribute before its name applies to `some_cases`.
#[macro_export]
macro_rules! long_test {
    ($(#[$attribute:meta])* $name:ident) => {
        mod $name {
            use $crate::Share;

            #[test]
            $(#[$attribute])*
            fn some_cases() {
                super::$name(Share::Tenth);
            }

            #[test]
            #[ignore = "takes many times as long"]
            fn all_cases() {
                super::$name(Share::All);
            }
        }
    };
}
