//! Tests, and the rows of the contract that they cover.

/// A test and the rows that it covers.
#[derive(Clone, Debug)]
pub struct Case {
    /// Path of the test.
    pub name: &'static str,
    /// The name of the table.
    pub table: &'static str,
    /// The keys of the rows; see [`crate::table::Row`].
    pub rows: &'static [&'static str],
}

/// A test that reveals a defect of the product. It must fail. As soon as it passes, it must be removed from
/// the list.
#[derive(Clone, Copy, Debug)]
pub struct KnownGap {
    /// Path of the test, as in [`Case::name`].
    pub test: &'static str,
    /// Describes the defect.
    pub what: &'static str,
}

/// Rows without a test.
#[derive(Clone, Copy, Debug)]
pub struct Gap {
    /// The name of the table.
    pub table: &'static str,
    /// The kind of the gap.
    pub kind: GapKind,
    /// The reason why there is no test.
    pub reason: &'static str,
    /// The keys of the rows; see [`crate::table::Row`].
    pub rows: &'static [&'static str],
}

/// The kind of a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapKind {
    /// Not applicable, or impossible to cause or observe from outside.
    OutOfReach,
    /// Applicable, but without a test.
    Untested,
}

/// Runs a test. A test in the list of known gaps must fail.
///
/// # Panics
/// Panics if the test fails, or if a known gap no longer exists.
pub fn run(name: &str, known: &[KnownGap], test: fn()) {
    let Some(gap) = known.iter().find(|gap| gap.test == name) else { return test() };
    let result = std::panic::catch_unwind(test);
    assert!(result.is_err(), "{name} passes: remove it from the list of known gaps ({})", gap.what);
    println!("known gap: {}", gap.what);
}

/// Defines tests and the rows that they cover: `cases! { known gaps; test => "table" ["row", ..]; }`. Each
/// test is a function of the module, and its path is `module::tests::test`.
#[macro_export]
macro_rules! cases {
    ($known:ident; $($name:ident => $table:literal [$($row:literal),* $(,)?];)*) => {
        pub(crate) const CASES: &[$crate::suite::Case] = &[$(
            $crate::suite::Case {
                name: concat!(module_path!(), "::", stringify!($name)),
                table: $table,
                rows: &[$($row),*],
            },
        )*];

        #[cfg(test)]
        mod tests {
            $(
                #[test]
                fn $name() {
                    let name = concat!(module_path!(), "::", stringify!($name));
                    $crate::suite::run(&name.replace("::tests::", "::"), super::$known, super::$name);
                }
            )*
        }
    };
}
