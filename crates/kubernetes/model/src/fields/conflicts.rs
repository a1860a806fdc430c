//! The error of an apply that would change fields of other managers.

use golang::quote;

use super::{owners::Manager, set::Set};
use crate::status::{Cause, Details, Status};

/// Maximum number of conflicts that are listed. The message gives the total count.
const LISTED_MAX: usize = 1000;

/// The error for the fields that each manager would lose.
pub(super) fn refusal(conflicts: &[(Manager, Set)]) -> Status {
    let mut lines = Vec::new();
    let mut causes = Vec::new();
    for (manager, fields) in conflicts {
        let manager = shown(manager);
        let paths = fields.paths(LISTED_MAX - causes.len());
        lines.extend((!paths.is_empty()).then(|| format!("conflicts with {manager}:")));
        for field in paths {
            lines.push(format!("- {field}"));
            causes.push(Cause {
                reason: "FieldManagerConflict",
                field,
                message: format!("conflict with {manager}"),
            });
        }
    }
    let message = match &causes[..] {
        [one] => format!("Apply failed with 1 conflict: {}: {}", one.message, one.field),
        _ => {
            let count: usize = conflicts.iter().map(|(_, fields)| fields.len()).sum();
            format!("Apply failed with {count} conflicts: {}", lines.join("\n"))
        }
    };
    let details = Details { causes, ..Details::default() };
    Status { code: 409, reason: "Conflict", message, details: Some(Box::new(details)) }
}

fn shown(manager: &Manager) -> String {
    let mut text = quote(&manager.name);
    if !manager.subresource.is_empty() {
        text.push_str(&format!(" with subresource {}", quote(&manager.subresource)));
    }
    text.extend(manager.updated.iter().flat_map(|version| [" using ", version]));
    text
}
