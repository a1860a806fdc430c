//! Intentional bugs, to test the checkers. They are defined in `types::mutant` and exist only with the
//! feature `mutants`.

#[cfg(feature = "mutants")]
use types::mutant::{Mutant, choose};

/// The names of all intentional bugs. Empty without the feature `mutants`.
pub fn mutants() -> Vec<String> {
    #[cfg(feature = "mutants")]
    let names = Mutant::ALL.map(|mutant| format!("{mutant:?}")).to_vec();
    #[cfg(not(feature = "mutants"))]
    let names = Vec::new();
    names
}

/// Disables the bug that [`choose_mutant`] has enabled.
pub fn choose_no_mutant() {
    #[cfg(feature = "mutants")]
    choose(None);
}

/// Enables the named bug for the rest of the process. Returns `false` when it does not exist.
pub fn choose_mutant(name: &str) -> bool {
    #[cfg(feature = "mutants")]
    if let Some(mutant) = Mutant::ALL.into_iter().find(|mutant| format!("{mutant:?}") == name) {
        choose(Some(mutant));
        return true;
    }
    let _ = name;
    false
}
