//! Decides which mutating policies or webhooks are called again because a later mutation has changed the object.

use std::collections::BTreeSet;

use kube_json::Value;

/// In the first round, every policy or webhook is called. The second round calls only those that asked for
/// reinvocation and have not seen the latest changes.
#[derive(Debug)]
pub(super) struct Rounds<K> {
    is_first: bool,
    /// Called already, with `reinvocationPolicy: IfNeeded`.
    willing: BTreeSet<K>,
    /// To be called again, because the object has changed.
    due: BTreeSet<K>,
    /// The object at the end of the previous round. Kept only if it will be compared.
    last: Option<Value>,
}

impl<K: Ord> Default for Rounds<K> {
    fn default() -> Rounds<K> {
        Rounds { is_first: true, willing: BTreeSet::new(), due: BTreeSet::new(), last: None }
    }
}

impl<K: Ord> Rounds<K> {
    /// Begins a round. The object may have changed since the previous one.
    pub(super) fn begin(&mut self, object: &Value) {
        if self.last.as_ref().is_some_and(|last| last != object) {
            self.changed();
        }
    }

    /// Whether the policy or webhook is called in this round.
    pub(super) fn has(&self, key: &K) -> bool {
        self.is_first || self.due.contains(key)
    }

    /// Records a change of the object.
    pub(super) fn changed(&mut self) {
        self.due.append(&mut self.willing);
    }

    /// Records a call with `reinvocationPolicy: IfNeeded`.
    pub(super) fn again(&mut self, key: K) {
        self.willing.insert(key);
    }

    /// Ends a round.
    pub(super) fn end(&mut self, object: &Value) {
        self.is_first = false;
        self.last = (!self.willing.is_empty()).then(|| object.clone());
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn changes_cause_another_call() {
        let mut rounds = Rounds::default();
        rounds.begin(&json!(0));
        assert!(rounds.has(&1) && rounds.has(&2));
        rounds.again(1);
        // The second one changes the object.
        rounds.changed();
        rounds.again(2);
        rounds.end(&json!(1));
        rounds.begin(&json!(1));
        assert!(rounds.has(&1) && !rounds.has(&2));
        rounds.end(&json!(1));
        rounds.begin(&json!(2));
        assert!(rounds.has(&2) && !rounds.has(&3));
    }
}
