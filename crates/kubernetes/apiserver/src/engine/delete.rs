//! Deletes objects: immediately, after a grace period, or once all finalizers are removed.

use kube_storage::{Error, Revision};
use kube_validation::Rules;
use serde_json::{Value, json};

use super::{Call, addresses::release, in_time, is_dry_run, list::select, revision_of};
use crate::{
    admission,
    clock::Moment,
    kinds::DEFINITION_FINALIZER,
    list_options::limit_of,
    object::{at, is_deleting, list, name, number, set, text},
    settings::Program,
    status::{Details, Result, Status},
};

const TRIES: usize = 50;
/// The finalizer of deletions that keep the dependents.
pub(crate) const ORPHAN: &str = "orphan";
/// The finalizer of deletions that delete the dependents first.
pub(crate) const FOREGROUND: &str = "foregroundDeletion";
/// Namespaces that cannot be deleted.
const IMMORTAL: [&str; 3] = ["default", "kube-system", "kube-public"];
/// Longest grace period, in seconds. Clients could not parse the deletion time of a much longer one.
const GRACE_MAX: i64 = 1 << 32;

/// The options of a deletion.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Deletion {
    grace: Option<i64>,
    uid: Option<String>,
    revision: Option<String>,
    /// `Orphan`, `Background` or `Foreground`.
    propagation: Option<String>,
    dry_run: bool,
}

impl Deletion {
    /// Deletes only the object with this UID. `policy` says what happens to its dependents.
    pub(crate) fn exact(uid: &str, policy: &str) -> Deletion {
        Deletion { uid: Some(uid.to_owned()), propagation: Some(policy.to_owned()), ..Deletion::default() }
    }

    /// Deletes the object only if it is unchanged. A revision that the client has specified takes precedence.
    pub(crate) fn unchanged(mut self, object: &Value) -> Deletion {
        self.revision.get_or_insert_with(|| text(object, "metadata.resourceVersion").to_owned());
        self
    }

    /// Reads the options from the body, if there is one, and from the query.
    ///
    /// # Errors
    /// `Invalid` for an unknown propagation policy.
    pub(crate) fn read(call: &Call<'_>, body: Option<&Value>) -> Result<Deletion> {
        let none = json!({});
        let body = body.unwrap_or(&none);
        let word = |name: &str| {
            let given = text(body, name);
            if given.is_empty() { call.query.get(name).map(str::to_owned) } else { Some(given.to_owned()) }
        };
        let orphans = at(body, "orphanDependents")
            .and_then(Value::as_bool)
            .or_else(|| call.query.has("orphanDependents").then(|| call.query.flag("orphanDependents")));
        let propagation = word("propagationPolicy");
        let known = ["Foreground", "Background", "Orphan"];
        if let Some(other) = propagation.as_ref().filter(|policy| !known.contains(&policy.as_str())) {
            let cause =
                crate::status::Cause::unsupported("propagationPolicy", &other.as_str().into(), &known);
            return Err(Status::invalid(
                crate::status::Named { group: "meta.k8s.io", kind: "DeleteOptions" },
                "",
                vec![cause],
            ));
        }
        let words = list(body, "dryRun").iter().filter_map(Value::as_str);
        Ok(Deletion {
            grace: number(body, "gracePeriodSeconds")
                .or_else(|| call.query.get("gracePeriodSeconds")?.parse().ok())
                .map(|seconds| if seconds < 0 { 1 } else { seconds }),
            uid: at(body, "preconditions.uid").and_then(Value::as_str).map(str::to_owned),
            revision: at(body, "preconditions.resourceVersion").and_then(Value::as_str).map(str::to_owned),
            propagation: propagation
                .or_else(|| orphans.map(|orphans| if orphans { "Orphan" } else { "Background" }.to_owned())),
            dry_run: call.dry_run || is_dry_run(words)?,
        })
    }

    pub(super) fn is_dry_run(&self) -> bool {
        self.dry_run
    }

    /// `DeleteOptions`.
    fn options(&self) -> Value {
        let mut options = json!({"kind": "DeleteOptions", "apiVersion": "meta.k8s.io/v1"});
        for (part, value) in [
            ("gracePeriodSeconds", self.grace.map(Value::from)),
            ("propagationPolicy", self.propagation.as_deref().map(Value::from)),
            ("dryRun", self.dry_run.then(|| json!(["All"]))),
        ] {
            if let Some(value) = value {
                options[part] = value;
            }
        }
        for (part, value) in [("uid", &self.uid), ("resourceVersion", &self.revision)] {
            if let Some(value) = value {
                options["preconditions"][part] = value.as_str().into();
            }
        }
        options
    }

    /// # Errors
    /// `Conflict` when the object has another UID or revision than the client wants to delete.
    pub(super) fn check(&self, call: &Call<'_>, object: &Value) -> Result<()> {
        for (wanted, path, what, hint) in [
            (&self.uid, "metadata.uid", "UID", "deleted and then recreated"),
            (&self.revision, "metadata.resourceVersion", "ResourceVersion", "modified"),
        ] {
            let now = text(object, path);
            if let Some(wanted) = wanted.as_ref().filter(|wanted| *wanted != now) {
                let why = format!(
                    "the {what} in the precondition ({wanted}) does not match the {what} in record ({now}). The object might have been {hint}"
                );
                return Err(Status::conflict(call.named(), name(object), &why));
            }
        }
        Ok(())
    }

    /// The new finalizers of the object. If the garbage collector has to act first, they include its
    /// finalizer.
    fn finalizers(&self, call: &Call<'_>, object: &Value) -> Vec<Value> {
        let old = list(object, "metadata.finalizers");
        if Rules::of(call.resource).ungarbaged {
            return old.to_vec();
        }
        let has = |name: &str| old.iter().any(|finalizer| finalizer == name);
        let (orphan, foreground) = match self.propagation.as_deref() {
            Some(policy) => (policy == "Orphan", policy == "Foreground"),
            None => (has(ORPHAN), has(FOREGROUND) && !has(ORPHAN)),
        };
        let mut new: Vec<Value> =
            old.iter().filter(|name| *name != ORPHAN && *name != FOREGROUND).cloned().collect();
        new.extend(orphan.then(|| ORPHAN.into()));
        new.extend(foreground.then(|| FOREGROUND.into()));
        let own = own_finalizer(call).filter(|own| !is_deleting(object) && !has(own));
        new.extend(own.map(Value::from));
        new
    }
}

/// The finalizer that empties a definition, or protects a volume in use. Volumes get one when they are created, but clients that
/// replace the object may drop it.
fn own_finalizer(call: &Call<'_>) -> Option<&'static str> {
    let own = (call.resource.group.as_str(), call.resource.plural.as_str());
    if own == ("apiextensions.k8s.io", "customresourcedefinitions") {
        return Some(DEFINITION_FINALIZER);
    }
    let settings = &call.shared.settings;
    // When the server runs as `kube-apiserver`, the controller manager restores the finalizer.
    let is_off = settings.program != Program::Mainstay
        || settings.plugins_off.iter().any(|off| off == "StorageObjectInUseProtection");
    let known = admission::FINALIZERS.into_iter().find(|(group, plural, _)| own == (*group, *plural));
    known.filter(|_| !is_off).map(|(_, _, finalizer)| finalizer)
}

/// The next step of a deletion.
enum Step {
    /// Remove the object now.
    Gone,
    /// Store this state: the object stays until its grace period ends and its finalizers are removed.
    Marked(Value),
    /// Nothing to do: the object is already being deleted.
    Waiting,
}

/// Deletes the object of the request, and returns the response.
pub(crate) async fn delete(call: &Call<'_>, deletion: &Deletion) -> Result<Value> {
    if call.is_of_namespaces() && IMMORTAL.contains(&call.target.name.as_str()) {
        return Err(Status::forbidden(call.named(), &call.target.name, "this namespace may not be deleted"));
    }
    let (object, gone) = in_time(remove(call, &call.target.name, deletion)).await?;
    if !gone || Rules::of(call.resource).returned {
        return Ok(object);
    }
    let details = Details {
        name: name(&object).to_owned(),
        group: call.resource.group.clone(),
        kind: call.resource.plural.clone(),
        uid: text(&object, "metadata.uid").to_owned(),
        ..Details::default()
    };
    Ok(
        json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details.to_json()}),
    )
}

/// Deletes an object. The second value says whether it was removed, rather than only marked for deletion.
pub(super) async fn remove(call: &Call<'_>, name: &str, deletion: &Deletion) -> Result<(Value, bool)> {
    for _ in 0..TRIES {
        let object = call.read(name).await?.ok_or_else(|| Status::not_found(call.named(), name))?;
        deletion.check(call, &object)?;
        let revision = revision_of(&object)?.unwrap_or_default();
        let step = step(call, deletion, &object);
        if !matches!(step, Step::Waiting) {
            admission::delete(call, &object, deletion.dry_run, deletion.options()).await?;
        }
        if deletion.dry_run {
            return Ok(match step {
                Step::Marked(marked) => (marked, false),
                Step::Gone => (object, true),
                Step::Waiting => (object, false),
            });
        }
        let store = &call.shared.store;
        let (written, result): (std::result::Result<Revision, Error>, _) = match step {
            Step::Waiting => return Ok((object, false)),
            Step::Gone => (store.delete_if(call.key(name), revision).await, (object, true)),
            Step::Marked(marked) => (
                store.update_if(call.key(name), revision, call.encode(&marked).await?).await,
                (marked, false),
            ),
        };
        match written {
            Ok(revision) => {
                call.shared.wait_for_force(call.resource, revision).await;
                let (mut object, gone) = result;
                if gone {
                    release(call, &object, None, revision).await;
                }
                set(&mut object, "metadata.resourceVersion", revision.to_string());
                return Ok((object, gone));
            }
            Err(Error::Conflict { .. }) => {}
            Err(other) => return Err(other.into()),
        }
    }
    Err(Status::stale(call.named(), name))
}

fn step(call: &Call<'_>, deletion: &Deletion, object: &Value) -> Step {
    let now = Moment::now();
    let before = number(object, "metadata.deletionGracePeriodSeconds").unwrap_or_default();
    let grace = grace(call, deletion, object);
    let mut marked = object.clone();
    if is_deleting(object) && before > 0 {
        // The grace period can only become shorter.
        match deletion.grace {
            Some(wanted) if wanted < before => {
                let at = Moment::parse(text(object, "metadata.deletionTimestamp")).unwrap_or(now).seconds
                    - before
                    + wanted;
                set(
                    &mut marked,
                    "metadata.deletionTimestamp",
                    Moment { seconds: at.max(now.seconds), nanos: 0 }.text(),
                );
                set(&mut marked, "metadata.deletionGracePeriodSeconds", wanted);
                let holds = wanted > 0 || !list(object, "metadata.finalizers").is_empty();
                return if holds { Step::Marked(marked) } else { Step::Gone };
            }
            _ => return Step::Waiting,
        }
    }
    let finalizers = deletion.finalizers(call, object);
    let waits = !finalizers.is_empty() || call.has_content(object);
    let changes = finalizers != list(object, "metadata.finalizers");
    if !waits && grace == 0 {
        return Step::Gone;
    }
    if is_deleting(object) && !changes {
        return Step::Waiting;
    }
    if !is_deleting(object) {
        let at = Moment { seconds: now.seconds + grace, nanos: 0 };
        set(&mut marked, "metadata.deletionTimestamp", at.text());
        if let Some(generation) = number(object, "metadata.generation").filter(|generation| *generation > 0) {
            set(&mut marked, "metadata.generation", generation + 1);
        }
    }
    // Upstream marks namespaces by themselves.
    if !call.is_of_namespaces() {
        set(&mut marked, "metadata.deletionGracePeriodSeconds", grace);
    }
    match finalizers.is_empty() {
        true => drop(crate::object::remove(&mut marked, "metadata.finalizers")),
        false => set(&mut marked, "metadata.finalizers", finalizers),
    }
    if call.is_of_namespaces() {
        set(&mut marked, "status.phase", "Terminating");
    }
    Step::Marked(marked)
}

/// The grace period in seconds. Only pods that run on a node have one.
fn grace(call: &Call<'_>, deletion: &Deletion, object: &Value) -> i64 {
    if !(call.resource.group.is_empty() && call.resource.plural == "pods") {
        return 0;
    }
    let ended = matches!(text(object, "status.phase"), "Succeeded" | "Failed");
    if text(object, "spec.nodeName").is_empty() || ended {
        return 0;
    }
    let own = number(object, "spec.terminationGracePeriodSeconds")
        .map(|seconds| if seconds < 0 { 1 } else { seconds });
    deletion.grace.or(own).unwrap_or_default().min(GRACE_MAX)
}

/// Deletes the objects that the request selects, up to its limit, and returns them as a list.
pub(crate) async fn delete_collection(call: &Call<'_>, deletion: &Deletion) -> Result<Value> {
    let limit = limit_of(call.query)?;
    let (mut items, revision) = select(call).await?;
    items.truncate(limit);
    for item in &mut items {
        match in_time(remove(call, name(item), deletion)).await {
            Ok((object, _)) => *item = object,
            Err(status) if status.code == 404 => {}
            Err(status) => return Err(status),
        }
    }
    Ok(json!({
        "kind": call.resource.list_kind, "apiVersion": call.resource.api_version(),
        "metadata": {"resourceVersion": revision.to_string()}, "items": items,
    }))
}
