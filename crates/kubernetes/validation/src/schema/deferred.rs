//! Compiles a schema when its first object is written. Patterns and rules take more memory than the text of a
//! schema, and many CRDs of a cluster have no object.

use std::{collections::BTreeMap, sync::OnceLock};

use kube_json::Value;
use kube_model::custom::Validator;

use super::{Compiled, Schema, collect};
use crate::prelude::*;

#[derive(Debug)]
pub(crate) struct Deferred(OnceLock<Compiled>);

impl Deferred {
    /// # Errors
    /// As for [`Compiled::new`].
    pub(crate) fn new(schema: Schema<'_>) -> Result<Deferred, String> {
        collect(schema, &mut BTreeMap::new())?;
        Ok(Deferred(OnceLock::new()))
    }

    fn compiled(&self, root: &Value) -> &Compiled {
        self.0
            .get_or_init(|| Compiled::new(Schema::of(root)).expect("its patterns have been compiled before"))
    }
}

impl Validator for Deferred {
    fn values(&self, root: &Value, object: &Value, old: Option<&Value>, only_status: bool) -> Vec<Cause> {
        self.compiled(root).values(root, object, old, only_status)
    }

    fn is_quick(&self) -> bool {
        self.0.get().is_some_and(Compiled::is_quick)
    }

    fn rules(&self, root: &Value, object: &Value, old: Option<&Value>, faulty: bool) -> Vec<Cause> {
        self.compiled(root).rules(root, object, old, faulty)
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn the_first_object_is_validated_like_later_ones() {
        let schema = |pattern: &str| json!({"type": "object", "properties": {"a": {"type": "string", "pattern": pattern}}});
        assert!(Deferred::new(Schema::of(&schema("("))).is_err());

        let root = schema("^x$");
        let deferred = Deferred::new(Schema::of(&root)).unwrap();
        assert!(!deferred.is_quick(), "a network thread must not compile it");
        assert_eq!(deferred.values(&root, &json!({"a": "y"}), None, false).len(), 1);
        assert!(deferred.is_quick() && deferred.values(&root, &json!({"a": "x"}), None, false).is_empty());

        let root = json!({"type": "object", "x-kubernetes-validations": [{"rule": "false"}]});
        let deferred = Deferred::new(Schema::of(&root)).unwrap();
        assert_eq!(deferred.rules(&root, &json!({}), None, false).len(), 1);
        assert!(!deferred.is_quick());
    }
}
