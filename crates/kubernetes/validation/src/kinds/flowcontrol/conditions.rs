//! The conditions of flow schemas and priority levels.

use crate::prelude::*;

/// Each condition needs a unique type. There are no other rules.
pub(super) fn validate<'a>(types: impl Iterator<Item = Text<'a>>, e: &mut Errors) {
    let types: Vec<Text<'a>> = types.collect();
    for kind in &types {
        e.check(*kind).required();
    }
    e.unique(types);
}
