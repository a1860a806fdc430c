//! The options of writes: `CreateOptions`, `UpdateOptions` and `PatchOptions` in the query, and `DeleteOptions`.

use golang::quote;
use kube_json::{Value, json};
use kube_model::{
    api::meta_v1::{DeleteOptions, DeleteOptionsMut},
    codec::Validation,
    object::{api_version_of, kind_of, meta, set_type},
    query::Query,
    status::{Cause, Named, Result, Status},
    typed,
    types::TYPES,
    view::{View, ViewMut},
};

use super::Call;

/// Longest name of a field manager, in bytes.
const MANAGER_MAX: usize = 128;

/// The options that creations, updates and patches share.
#[derive(Debug, Default)]
pub(super) struct WriteOptions {
    pub(super) dry_run: bool,
    pub(super) validation: Validation,
    pub(super) manager: String,
}

impl WriteOptions {
    /// Reads the options leniently. [`check`] rejects invalid options once the kind of request is known.
    pub(super) fn read(query: &Query, agent: &str) -> WriteOptions {
        let validation = match query.get("fieldValidation") {
            Some("Strict") => Validation::Strict,
            Some("Ignore") => Validation::Ignore,
            _ => Validation::Warn,
        };
        let program = agent.split('/').next().unwrap_or_default();
        let mut manager: String = query
            .get("fieldManager")
            .unwrap_or(program)
            .chars()
            .filter(|letter| !letter.is_control())
            .collect();
        manager.truncate(manager.floor_char_boundary(MANAGER_MAX));
        WriteOptions { dry_run: query.has("dryRun"), validation, manager }
    }
}

/// Validates the options of a request. `kind` is for example `CreateOptions`, and `causes` has the errors in options
/// specific to that kind.
pub(super) fn check(query: &Query, kind: &str, mut causes: Vec<Cause>) -> Result<()> {
    let manager = query.get("fieldManager").unwrap_or_default();
    if manager.len() > MANAGER_MAX {
        causes.push(Cause::too_long("fieldManager", MANAGER_MAX));
    }
    let is_unprintable = |letter: char| letter.is_control() || (letter.is_whitespace() && letter != ' ');
    if let Some((at, letter)) = manager.char_indices().find(|(_, letter)| is_unprintable(*letter)) {
        let why = format!("invalid character U+{:04X} (at position {at})", u32::from(letter));
        causes.push(Cause::invalid("fieldManager", &manager.into(), &why));
    }
    causes.extend(check_dry_run(query.all("dryRun")));
    let validation = query.get("fieldValidation").unwrap_or_default();
    let known = ["", "Ignore", "Strict", "Warn"];
    if !known.contains(&validation) {
        causes.push(Cause::unsupported("fieldValidation", &validation.into(), &known));
    }
    refuse(kind, causes)
}

fn check_dry_run<'a>(words: impl Iterator<Item = &'a str>) -> Option<Cause> {
    let words: Vec<&str> = words.collect();
    words.iter().any(|word| *word != "All").then(|| Cause::unsupported("dryRun", &json!(words), &["All"]))
}

fn refuse(kind: &str, causes: Vec<Cause>) -> Result<()> {
    if causes.is_empty() {
        Ok(())
    } else {
        Err(Status::invalid(Named { group: "meta.k8s.io", kind }, "", causes))
    }
}

/// What happens to the dependents of a deleted object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Propagation {
    /// They lose their owner reference and are kept.
    Orphan,
    /// They are deleted after the object.
    Background,
    /// They are deleted before the object.
    Foreground,
}

/// The options of a deletion, as valid `DeleteOptions`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Deletion(Value);

impl Deletion {
    /// Deletes only the object with this UID. `policy` says what happens to its dependents.
    pub(crate) fn exact(uid: &str, policy: &str) -> Deletion {
        let mut deletion = Deletion::of(json!({}));
        deletion.change().preconditions().uid().set(uid);
        deletion.change().propagation_policy().set(policy);
        deletion
    }

    /// Deletes the object only if it is unchanged. A revision that the client has specified takes precedence.
    pub(crate) fn unchanged(mut self, object: &Value) -> Deletion {
        self.change().preconditions().resource_version().set_default(meta(object).resource_version().get());
        self
    }

    /// Reads the options from the body, or from the query if there is no body.
    ///
    /// # Errors
    /// `Invalid` for wrong values, and other errors for values of the wrong type.
    pub(crate) fn read(call: &Call<'_>, body: Option<&Value>) -> Result<Deletion> {
        if let Some(kind) = body.map(kind_of).filter(|kind| !["", "DeleteOptions"].contains(kind)) {
            return Err(Status::bad_request(format!(
                "the body of a delete must be DeleteOptions, not {kind}"
            )));
        }
        Deletion::of_tree(call, body)
    }

    /// Like [`Deletion::read`], for options embedded in another object. Their `kind` is not checked.
    pub(super) fn of_tree(call: &Call<'_>, body: Option<&Value>) -> Result<Deletion> {
        let mut deletion = match body.zip(TYPES.named(DeleteOptions::TYPE)) {
            Some((body, id)) => {
                Deletion::of(typed::read(id, body.clone(), &mut Vec::new()).map_err(Status::bad_request)?)
            }
            None => Deletion::of_query(call)?,
        };
        // Kubernetes ignores the query if there is a body. But a request that asks for a dry run must never delete.
        if deletion.view().dry_run().is_empty() {
            deletion.change().dry_run().set(call.query.all("dryRun"));
        }
        deletion.validate().map(|()| deletion)
    }

    fn of(mut options: Value) -> Deletion {
        set_type(&mut options, "meta.k8s.io/v1", "DeleteOptions");
        Deletion(options)
    }

    fn of_query(call: &Call<'_>) -> Result<Deletion> {
        let query = call.query;
        let mut deletion = Deletion::of(json!({}));
        let mut options = deletion.change();
        if let Some(text) = query.all("gracePeriodSeconds").next() {
            let wrong =
                |_| Status::bad_request(format!("strconv.ParseInt: parsing {}: invalid syntax", quote(text)));
            options.grace_period_seconds().set(text.parse().map_err(wrong)?);
        }
        if query.has("orphanDependents") {
            options.orphan_dependents().set(query.flag("orphanDependents"));
        }
        query.all("propagationPolicy").next().inspect(|policy| options.propagation_policy().set(policy));
        query.get("uid").inspect(|uid| options.preconditions().uid().set(uid));
        // For a collection, `resourceVersion` applies to the list and is not a precondition.
        if let Some(version) = query.get("resourceVersion").filter(|_| !call.target.name.is_empty()) {
            options.preconditions().resource_version().set(version);
        }
        if query.flag("ignoreStoreReadErrorWithClusterBreakingPotential") {
            options.ignore_store_read_error_with_cluster_breaking_potential().set(true);
        }
        Ok(deletion)
    }

    fn validate(&self) -> Result<()> {
        let options = self.view();
        let mut causes = Vec::new();
        let policy = options.propagation_policy();
        if policy.is_set() && options.orphan_dependents().is_set() {
            let why = "orphanDependents and deletionPropagation cannot be both set";
            causes.push(Cause::invalid(policy.field_name(), policy.json(), why));
        }
        let known = ["Foreground", "Background", "Orphan", "nil"];
        if policy.is_set() && !policy.is_any(&known[..3]) {
            causes.push(Cause::unsupported(policy.field_name(), policy.json(), &known));
        }
        causes.extend(check_dry_run(options.dry_run().texts()));
        let is_unsafe = options.ignore_store_read_error_with_cluster_breaking_potential();
        let others = [
            policy.node(),
            options.orphan_dependents().node(),
            options.grace_period_seconds().node(),
            options.preconditions().node(),
        ];
        for other in others.into_iter().filter(|other| is_unsafe.get() && other.is_set()) {
            let why = format!("cannot be set together with .{}", other.field_name());
            causes.push(Cause::invalid(is_unsafe.field_name(), is_unsafe.json(), &why));
        }
        refuse("DeleteOptions", causes)
    }

    /// The options under the API version that the client has used.
    pub(crate) fn in_version_of(&self, body: &Value) -> Value {
        let mut options = self.0.clone();
        set_type(&mut options, api_version_of(body), "DeleteOptions");
        options
    }

    pub(super) fn view(&self) -> DeleteOptions<'_> {
        DeleteOptions::of(&self.0)
    }

    pub(super) fn change(&mut self) -> DeleteOptionsMut<'_> {
        DeleteOptionsMut::of(&mut self.0)
    }

    /// Whether the client asks to delete an object that cannot be read.
    pub(super) fn is_unsafe(&self) -> bool {
        self.view().ignore_store_read_error_with_cluster_breaking_potential().get()
    }

    pub(super) fn is_dry_run(&self) -> bool {
        !self.view().dry_run().is_empty()
    }

    /// The grace period that the client asks for, in seconds. A negative value counts as one second.
    pub(super) fn grace(&self) -> Option<i64> {
        self.view().grace_period_seconds().opt().map(|seconds| if seconds < 0 { 1 } else { seconds })
    }

    /// The policy that the client asks for.
    pub(super) fn propagation(&self) -> Option<Propagation> {
        match (self.view().orphan_dependents().opt(), self.view().propagation_policy().opt()) {
            (Some(true), _) | (_, Some("Orphan")) => Some(Propagation::Orphan),
            (_, Some("Foreground")) => Some(Propagation::Foreground),
            (None, None) => None,
            _ => Some(Propagation::Background),
        }
    }

    /// # Errors
    /// `Conflict` when the object's UID or revision does not match the client's preconditions.
    pub(super) fn check(&self, call: &Call<'_>, object: &Value) -> Result<()> {
        let wanted = self.view().preconditions();
        let stored = meta(object);
        for (wanted, now, what, hint) in [
            (wanted.uid(), stored.uid(), "UID", "deleted and then recreated"),
            (wanted.resource_version(), stored.resource_version(), "ResourceVersion", "modified"),
        ] {
            if !wanted.is_set() || wanted == now {
                continue;
            }
            if call.is_of_namespaces() {
                let why = format!(
                    "Precondition failed: {what} in precondition: {wanted}, {what} in object meta: {now}"
                );
                return Err(Status::conflict(call.named(), stored.name().get(), &why));
            }
            let why = format!(
                "the {what} in the precondition ({wanted}) does not match the {what} in record ({now}). The object might have been {hint}"
            );
            let mut kind = call.resource.named_kind();
            // Events of both API groups are stored as one kind.
            if kind.group == "events.k8s.io" {
                kind.group = "";
            }
            return Err(Status::conflict(kind, stored.name().get(), &why));
        }
        Ok(())
    }
}
