//! A write as admission sees it.

use std::{cell::Cell, mem, ops::Deref, time::Instant};

use kube_json::Value;
use kube_model::{
    catalog::Resource,
    defaults,
    object::meta,
    request::Target,
    status::{Named, Result, Status},
    user::User,
};
use tokio::sync::OnceCell;

use super::{compiled::Compiled, settings::PluginSettings};
use crate::{
    authorization::{Authorizers, Effort},
    cluster::{BuiltIn, Cluster, Step, StepKind, WHOLE},
};

/// The operation that a rule can match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the variants are the operations of Kubernetes' rules")]
pub enum Operation {
    Create,
    Update,
    Delete,
    Connect,
}

impl Operation {
    /// The name of the operation in rules.
    pub(super) fn word(self) -> &'static str {
        match self {
            Operation::Create => "CREATE",
            Operation::Update => "UPDATE",
            Operation::Delete => "DELETE",
            Operation::Connect => "CONNECT",
        }
    }
}

/// Receives the warnings and audit annotations that admission produces.
pub trait Notes {
    /// Adds a warning to the response.
    fn warn(&self, warning: &str);

    /// Adds an annotation to the audit log.
    fn annotate(&self, key: &str, value: &str);

    /// Reports time that the request has spent on webhooks, which does not count against the server's latency.
    fn waited_for_webhooks(&self, _time: std::time::Duration) {}
}

/// A request that admission checks.
pub struct Request<'a> {
    /// The objects that the verdict depends on.
    pub cluster: &'a dyn Cluster,
    /// For plugins and expressions that check additional permissions.
    pub authorizers: &'a Authorizers,
    /// Where warnings and annotations go.
    pub notes: &'a dyn Notes,
    /// The user whose rights apply.
    pub user: &'a User,
    /// The path of the request.
    pub target: &'a Target,
    /// The resource in the version of the request.
    pub resource: &'a Resource,
    /// What happens to the object.
    pub operation: Operation,
    /// The name of the object. Empty for the deletion of a collection, and before a name is generated.
    pub name: &'a str,
    /// Whether this is a dry run, which stores nothing.
    pub dry_run: bool,
    /// Makes the `CreateOptions`, `UpdateOptions` or `DeleteOptions`.
    pub options: &'a dyn Fn() -> Value,
    /// Limits the work of policies and webhooks. If it is spent, the error means nothing: repeat the request without it.
    pub effort: Option<&'a Effort>,
}

/// A request during one phase of admission.
pub(super) struct Attributes<'a> {
    request: &'a Request<'a>,
    pub(super) settings: &'a PluginSettings,
    /// The priority classes of the cluster.
    pub(super) classes: &'a Compiled<Value>,
    /// The namespace of the object. For a namespace, this is its own name.
    pub(super) namespace: &'a str,
    /// `generateName`, shown in errors while the object has no name.
    name_prefix: String,
    namespace_object: OnceCell<Result<Value>>,
    /// The object before the first change by a policy or a webhook.
    original: Cell<Option<Value>>,
}

impl<'a> Deref for Attributes<'a> {
    type Target = Request<'a>;

    fn deref(&self) -> &Request<'a> {
        self.request
    }
}

impl<'a> Attributes<'a> {
    pub(super) fn new(
        request: &'a Request<'a>,
        object: Option<&Value>,
        settings: &'a PluginSettings,
        classes: &'a Compiled<Value>,
    ) -> Attributes<'a> {
        let name_prefix = object.map(|object| meta(object).generate_name().to_string()).unwrap_or_default();
        let namespace = match request.resource.namespaced {
            true => &request.target.namespace,
            false if BuiltIn::NAMESPACES.is(request.resource) => request.name,
            false => "",
        };
        Attributes {
            request,
            settings,
            classes,
            namespace,
            name_prefix,
            namespace_object: OnceCell::new(),
            original: Cell::new(None),
        }
    }

    pub(super) fn subresource(&self) -> &'a str {
        &self.request.target.subresource
    }

    /// Whether the write creates an object of the resource itself, not of a subresource.
    pub(super) fn creates(&self) -> bool {
        self.operation == Operation::Create && self.subresource().is_empty()
    }

    /// Reads the namespace, once for each phase.
    pub(super) async fn load_namespace(&self) -> &Attributes<'a> {
        let read = || async {
            let found = BuiltIn::NAMESPACES.find(self.cluster, "", self.namespace, WHOLE, &|_| true).await?;
            let mut found = found
                .ok_or_else(|| Status::not_found(Named { group: "", kind: "namespaces" }, self.namespace))?;
            // An earlier release could store a wrong value in the namespace's name label.
            defaults::label_namespace(&mut found);
            Ok(found)
        };
        self.namespace_object.get_or_init(read).await;
        self
    }

    /// The namespace that was loaded.
    ///
    /// # Errors
    /// `NotFound` when it does not exist.
    pub(super) fn namespace_object(&self) -> Result<&Value> {
        let loaded =
            self.namespace_object.get().ok_or_else(|| Status::internal("the namespace has not been read"))?;
        loaded.as_ref().map_err(Clone::clone)
    }

    /// Replaces the object with the result of a policy or a webhook.
    pub(super) fn replace(&self, object: &mut Value, other: Value) {
        let before = mem::replace(object, other);
        self.original.set(self.original.take().or(Some(before)));
    }

    /// The object as it was before the first replacement.
    pub(super) fn take_original(&self) -> Option<Value> {
        self.original.take()
    }

    /// Pays for work that is about to be done, and fails if the effort does not allow it.
    pub(super) fn spend(&self, words: usize) -> Result<()> {
        if self.effort.is_none_or(|effort| effort.spend(words)) {
            Ok(())
        } else {
            Err(Status::internal("admission has exceeded the limit of its thread"))
        }
    }

    /// Fails if the effort is limited. It comes before work whose time has no small bound.
    pub(super) fn spend_all(&self) -> Result<()> {
        self.spend(usize::MAX)
    }

    /// Fails if earlier work may have been cut short.
    pub(super) fn check_effort(&self) -> Result<()> {
        self.spend(0)
    }

    /// Refuses the request.
    pub(super) fn forbidden(&self, why: &str) -> Status {
        let name = [self.name, &self.name_prefix].into_iter().find(|name| !name.is_empty());
        Status::forbidden(self.resource.named(), name.unwrap_or("Unknown"), why)
    }

    /// Refuses the request unless a condition is met.
    pub(super) fn demand(&self, is_met: bool, why: impl FnOnce() -> String) -> Result<()> {
        if is_met { Ok(()) } else { Err(self.forbidden(&why())) }
    }

    pub(super) fn observe(&self, kind: StepKind<'_>, mutating: bool, rejected: bool, begun: Instant) {
        self.cluster
            .observe(Step { kind, operation: self.operation.word(), mutating, rejected }, begun.elapsed());
    }
}
