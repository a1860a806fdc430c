//! Structs in which only one member may be set, and members that have a different name in errors.

use crate::prelude::*;

/// Validates the first member that is set, and forbids all other members. Callers pass the members in the order in
/// which their errors are reported.
pub(crate) struct Union<'e> {
    errors: &'e mut Errors,
    too_many: &'static str,
    is_taken: bool,
}

impl<'e> Union<'e> {
    pub(crate) fn new(too_many: &'static str, errors: &'e mut Errors) -> Self {
        Union { errors, too_many, is_taken: false }
    }

    pub(crate) fn member<'a, V: View<'a>>(self, member: V, validate: impl FnOnce(V, &mut Errors)) -> Self {
        self.member_called(member.node().field_name(), member, validate)
    }

    /// A member that has another name in the error that forbids it.
    pub(crate) fn member_called<'a, V: View<'a>>(
        mut self,
        name: &str,
        member: V,
        validate: impl FnOnce(V, &mut Errors),
    ) -> Self {
        if member.node().is_set() {
            if self.is_taken {
                self.errors.forbidden(sibling(member, name), self.too_many);
            } else {
                validate(member, self.errors);
            }
            self.is_taken = true;
        }
        self
    }

    /// A member that Kubernetes accepts beside an earlier one.
    pub(crate) fn tolerated<'a, V: View<'a>>(
        mut self,
        member: V,
        validate: impl FnOnce(V, &mut Errors),
    ) -> Self {
        self.is_taken &= !member.node().is_set();
        self.member(member, validate)
    }

    /// Whether a member was set.
    pub(crate) fn is_taken(&self) -> bool {
        self.is_taken
    }
}

/// The path of a field, with a different last segment.
pub(crate) fn sibling<'a>(field: impl View<'a>, name: &str) -> Path {
    field.node().field_path().parent().child(name)
}
