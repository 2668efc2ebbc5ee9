//! Long tests, each as two: `some_cases` always runs the same tenth of its cases, and `all_cases` is ignored unless it is
//! asked for: `cargo test --workspace -- --ignored all_cases`.

/// Part of its cases that a long test runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Share {
    Tenth,
    All,
}

impl Share {
    /// Returns the cases to run, at least one.
    pub fn of<T>(self, cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        cases.into_iter().step_by(if self == Share::All { 1 } else { 10 })
    }
}

/// Declares both tests for a function that takes a [`Share`].
macro_rules! long_test {
    ($name:ident) => {
        mod $name {
            use crate::share::Share;

            #[test]
            fn some_cases() {
                super::$name(Share::Tenth);
            }

            #[test]
            #[ignore = "takes up to ten times as long"]
            fn all_cases() {
                super::$name(Share::All);
            }
        }
    };
}
pub(crate) use long_test;
