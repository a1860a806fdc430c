//! Authorization: a chain of authorizers decides whether a user may make a request.

mod effort;
mod escalation;
mod impersonation;
mod rbac;
mod reviews;

use std::sync::Arc;

use kube_model::{
    request::Target,
    status::{Named, Result, Status},
    user::User,
};

pub use effort::Effort;
pub(crate) use escalation::is_cleanup;
pub use rbac::{Aggregation, Outdated, Rbac, RbacKind};

use rbac::{RoleName, Rule};

use crate::subjects::MASTERS;

/// The answer of an authorizer, with its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The request is allowed.
    Allow(String),
    /// The next authorizer decides. If there is none, the request is refused.
    NoOpinion(String),
}

/// One way to grant rights.
trait Authorizer: Send + Sync {
    fn decide(&self, user: &User, target: &Target, effort: &Effort) -> Decision;

    /// Adds what the user may do in a namespace.
    fn add_rules(&self, user: &User, namespace: &str, held: &mut Held);
}

/// The rights of a user.
#[derive(Default)]
struct Held {
    roles: Vec<Arc<[Rule]>>,
    /// Roles that the user is bound to, but that do not exist.
    missing: Vec<RoleName>,
}

impl Held {
    fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.roles.iter().flat_map(|rules| rules.iter())
    }
}

/// Allows everything to the members of a group, or to everybody.
struct AllowAll(Option<&'static str>);

impl Authorizer for AllowAll {
    fn decide(&self, user: &User, _: &Target, _: &Effort) -> Decision {
        match self.0.is_none_or(|group| user.is_in(group)) {
            true => Decision::Allow(String::new()),
            false => Decision::NoOpinion(String::new()),
        }
    }

    /// As in Kubernetes, the rules of a group come only from its bindings.
    fn add_rules(&self, _: &User, _: &str, held: &mut Held) {
        if self.0.is_none() {
            held.roles.push(Rule::everything().into());
        }
    }
}

/// `--authorization-mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Roles and bindings decide.
    Rbac,
    /// Every authenticated user may do everything.
    AlwaysAllow,
}

/// The authorizers of a server, in the order in which they are asked.
pub struct Authorizers {
    chain: Vec<Arc<dyn Authorizer>>,
    /// The roles and bindings. The server reports each of their changes here.
    pub rbac: Arc<Rbac>,
}

impl Authorizers {
    /// Starts without roles.
    pub fn new(mode: Mode) -> Authorizers {
        let rbac = Arc::new(Rbac::default());
        let chain: Vec<Arc<dyn Authorizer>> = match mode {
            Mode::Rbac => vec![Arc::new(AllowAll(Some(MASTERS))), Arc::<Rbac>::clone(&rbac)],
            Mode::AlwaysAllow => vec![Arc::new(AllowAll(None))],
        };
        Authorizers { chain, rbac }
    }

    /// The decision of the first authorizer that has an opinion.
    pub fn decide(&self, user: &User, target: &Target) -> Decision {
        self.decide_within(user, target, &Effort::unlimited())
    }

    /// The same with bounded work. The result counts only if the effort is not spent afterwards.
    pub fn decide_within(&self, user: &User, target: &Target, effort: &Effort) -> Decision {
        let mut reasons = Vec::new();
        for authorizer in &self.chain {
            match authorizer.decide(user, target, effort) {
                Decision::NoOpinion(reason) if reason.is_empty() => {}
                Decision::NoOpinion(reason) => reasons.push(reason),
                allowed @ Decision::Allow(_) => return allowed,
            }
        }
        Decision::NoOpinion(reasons.join("\n"))
    }

    /// Checks a right.
    ///
    /// # Errors
    /// `Forbidden`, with the right that the user lacks.
    pub fn authorize(&self, user: &User, target: &Target) -> Result<()> {
        self.decide(user, target).enforce(user, target)
    }

    pub(crate) fn allows(&self, user: &User, target: &Target) -> bool {
        matches!(self.decide(user, target), Decision::Allow(_))
    }

    fn held(&self, user: &User, namespace: &str) -> Held {
        let mut held = Held::default();
        self.chain.iter().for_each(|authorizer| authorizer.add_rules(user, namespace, &mut held));
        held
    }
}

impl Decision {
    /// The reason of the authorizer. It can be empty.
    pub fn reason(&self) -> &str {
        let (Decision::Allow(reason) | Decision::NoOpinion(reason)) = self;
        reason
    }

    /// Turns the decision about a request into its result.
    ///
    /// # Errors
    /// `Forbidden`, unless the request is allowed.
    pub fn enforce(&self, user: &User, target: &Target) -> Result<()> {
        let Decision::NoOpinion(reason) = self else { return Ok(()) };
        let place = match target.namespace.as_str() {
            "" => "at the cluster scope".to_owned(),
            namespace => format!("in the namespace {namespace:?}"),
        };
        let what = match target.is_resource {
            true => format!("resource {:?} in API group {:?} {place}", target.full_resource(), target.group),
            false => format!("path {:?}", target.path),
        };
        let colon = if reason.is_empty() { "" } else { ": " };
        let why = format!("User {:?} cannot {} {what}{colon}{reason}", user.name, target.verb);
        Err(Status::forbidden(Named { group: &target.group, kind: &target.resource }, &target.name, &why))
    }
}
