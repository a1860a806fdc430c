//! Authorization: a chain of authorizers decides whether a user may make a request.

mod conditions;
mod config;
mod contents;
mod effort;
mod escalation;
mod impersonation;
mod nodes;
mod rbac;
mod reviews;
mod webhook;

use std::{
    path::Path,
    sync::{
        Arc, RwLock,
        atomic::{AtomicBool, Ordering},
    },
};

use golang::quote;
use kube_model::{
    request::Target,
    status::{Named, Result, Status},
    user::User,
};
use os::IgnorePoison;

pub use contents::Submission;
pub use effort::Effort;
pub(crate) use escalation::is_cleanup;
pub use impersonation::Impersonated;
pub use nodes::Nodes;
pub use rbac::{Aggregation, Outdated, Rbac, RbacKind};

use rbac::{RoleName, Rule};
use webhook::AccessWebhook;

use crate::{ReviewerSettings, files::FileError, outbound::Egress, subjects::MASTERS};

/// The answer of an authorizer, with its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The request is allowed.
    Allow(String),
    /// The request is refused, whatever the later authorizers say.
    Deny(String),
    /// The request fails, whatever the later authorizers say. Its client may try again.
    Aborted(String),
    /// The next authorizer decides. If there is none, the request fails, and its client may try again.
    Failed(String),
    /// The next authorizer decides. If there is none, the request is refused.
    NoOpinion(String),
}

/// One way to grant rights.
trait Authorizer: Send + Sync {
    fn decide(&self, user: &User, target: &Target, effort: &Effort) -> Decision;

    /// Adds the user's permissions in a namespace to `held`.
    fn add_rules(&self, user: &User, namespace: &str, held: &mut Held);
}

/// The rights of a user.
#[derive(Default)]
struct Held {
    roles: Vec<Arc<[Rule]>>,
    /// Roles that the user is bound to, but that do not exist.
    missing: Vec<RoleName>,
    /// Messages from the authorizers that cannot list their permissions.
    unlisted: Vec<&'static str>,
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
        if self.0.is_none_or(|group| user.is_in(group)) {
            Decision::Allow(String::new())
        } else {
            Decision::NoOpinion(String::new())
        }
    }

    /// As in Kubernetes, the privileged group gets no rule here: its listed rules come only from its bindings.
    fn add_rules(&self, _: &User, _: &str, held: &mut Held) {
        if self.0.is_none() {
            held.roles.push(Rule::everything().into());
        }
    }
}

/// Allows nothing.
struct AllowNothing;

impl Authorizer for AllowNothing {
    fn decide(&self, _: &User, _: &Target, _: &Effort) -> Decision {
        Decision::NoOpinion("Everything is forbidden.".to_owned())
    }

    fn add_rules(&self, _: &User, _: &str, _: &mut Held) {}
}

/// An entry of `--authorization-mode`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Roles and bindings decide.
    Rbac,
    /// Kubelets may do what their nodes and pods need.
    Node,
    /// Every authenticated user may do everything.
    AlwaysAllow,
    /// Grants nothing.
    AlwaysDeny,
    /// Another server decides.
    Webhook(ReviewerSettings),
}

impl Mode {
    /// The prefix of this authorizer's reasons.
    fn name(&self) -> &'static str {
        match self {
            Mode::Rbac => "rbac",
            Mode::Node => "node",
            Mode::AlwaysAllow => "alwaysallow",
            Mode::AlwaysDeny => "alwaysdeny",
            Mode::Webhook(_) => "default",
        }
    }
}

/// The authorizers of a server.
pub struct Authorizers {
    chain: RwLock<Arc<Chain>>,
    /// The roles and bindings. The server reports each of their changes here.
    pub rbac: Arc<Rbac>,
    /// The objects that nodes need, if the `Node` mode is enabled. The server reports their changes too.
    pub nodes: Option<Arc<Nodes>>,
    /// Set for good by the first webhook.
    may_block: AtomicBool,
}

/// Authorizers in the order in which they are asked, each with the name that prefixes its reasons.
type Chain = Vec<(String, Arc<dyn Authorizer>)>;

impl Authorizers {
    /// Starts without roles.
    ///
    /// # Errors
    /// When the file of a webhook cannot be used.
    pub fn new(modes: &[Mode], egress: &Egress) -> std::result::Result<Authorizers, FileError> {
        Authorizers::of(modes.iter().cloned().map(config::Entry::Mode).collect(), egress)
    }

    /// Creates the authorizers from the `--authorization-config` file.
    ///
    /// # Errors
    /// Names the field that is wrong.
    pub fn read(path: &Path, egress: &Egress) -> std::result::Result<Authorizers, FileError> {
        Authorizers::of(config::read(path)?, egress)
    }

    /// Reads that file again.
    ///
    /// # Errors
    /// When it is invalid, or adds or removes `Node` or `RBAC`. The authorizers then stay as they are.
    pub fn reload(&self, path: &Path, egress: &Egress) -> std::result::Result<(), FileError> {
        let entries = config::read(path)?;
        let has_rbac =
            self.chain().iter().any(|(_, own)| std::ptr::addr_eq(Arc::as_ptr(own), Arc::as_ptr(&self.rbac)));
        if has_mode(&entries, &Mode::Node) != self.nodes.is_some()
            || has_mode(&entries, &Mode::Rbac) != has_rbac
        {
            return Err(FileError::new(path, "Node and RBAC can only be added or removed by a restart"));
        }
        self.set_chain(entries, egress)
    }

    fn of(entries: Vec<config::Entry>, egress: &Egress) -> std::result::Result<Authorizers, FileError> {
        let nodes = has_mode(&entries, &Mode::Node).then(Arc::default);
        let all =
            Authorizers { chain: RwLock::default(), rbac: Arc::default(), nodes, may_block: false.into() };
        all.set_chain(entries, egress).map(|()| all)
    }

    fn set_chain(&self, entries: Vec<config::Entry>, egress: &Egress) -> std::result::Result<(), FileError> {
        let mut chain: Chain = vec![(String::new(), Arc::new(AllowAll(Some(MASTERS))))];
        let webhook = |settings: &ReviewerSettings, policy| {
            self.may_block.store(true, Ordering::SeqCst);
            AccessWebhook::open(settings, policy, egress).map(Arc::new)
        };
        for entry in entries {
            chain.push(match entry {
                config::Entry::Webhook(name, settings, policy) => (name, webhook(&settings, policy)?),
                config::Entry::Mode(mode) => {
                    let authorizer: Arc<dyn Authorizer> = match &mode {
                        Mode::Rbac => Arc::<Rbac>::clone(&self.rbac),
                        Mode::Node => self.nodes.clone().unwrap_or_default(),
                        Mode::AlwaysAllow => Arc::new(AllowAll(None)),
                        Mode::AlwaysDeny => Arc::new(AllowNothing),
                        Mode::Webhook(settings) => webhook(settings, webhook::Policy::default())?,
                    };
                    (mode.name().to_owned(), authorizer)
                }
            });
        }
        *self.chain.write().ignore_poison() = Arc::new(chain);
        Ok(())
    }

    fn chain(&self) -> Arc<Chain> {
        Arc::clone(&self.chain.read().ignore_poison())
    }

    /// Whether a decision with unlimited effort can block its thread while it waits for a webhook.
    pub fn may_block(&self) -> bool {
        self.may_block.load(Ordering::SeqCst)
    }

    /// The decision of the first authorizer that has an opinion.
    pub fn decide(&self, user: &User, target: &Target) -> Decision {
        self.decide_within(user, target, &Effort::unlimited())
    }

    /// Like `decide`, but with bounded work. The result is valid only if `effort` has not run out.
    pub fn decide_within(&self, user: &User, target: &Target, effort: &Effort) -> Decision {
        let mut reasons = Vec::new();
        let mut failure = None;
        for (name, authorizer) in self.chain().iter() {
            match authorizer.decide(user, target, effort) {
                Decision::NoOpinion(reason) if reason.is_empty() => {}
                Decision::NoOpinion(reason) => reasons.push(format!("{name}: {reason}")),
                Decision::Failed(why) => failure = Some(why),
                decided => return decided,
            }
        }
        failure.map_or_else(|| Decision::NoOpinion(reasons.join("\n")), Decision::Failed)
    }

    /// Checks that the user may make the request.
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
        self.chain().iter().for_each(|(_, authorizer)| authorizer.add_rules(user, namespace, &mut held));
        held
    }
}

fn has_mode(entries: &[config::Entry], wanted: &Mode) -> bool {
    entries.iter().any(|entry| matches!(entry, config::Entry::Mode(mode) if mode == wanted))
}

impl Decision {
    /// The reason of the authorizer. It can be empty.
    pub fn reason(&self) -> &str {
        let (Decision::Allow(reason)
        | Decision::Aborted(reason)
        | Decision::Failed(reason)
        | Decision::Deny(reason)
        | Decision::NoOpinion(reason)) = self;
        reason
    }

    /// Why a right is not granted. Unlike in [`Decision::enforce`], an authorizer's failure is one more such reason.
    fn refusal(self, user: &User, target: &Target) -> Option<Status> {
        let decision = match self {
            Decision::Aborted(why) | Decision::Failed(why) => Decision::Deny(why),
            decided => decided,
        };
        decision.enforce(user, target).err()
    }

    /// Turns the decision about a request into its result.
    ///
    /// # Errors
    /// `Forbidden` or `InternalError`, unless the request is allowed.
    pub fn enforce(&self, user: &User, target: &Target) -> Result<()> {
        let reason = match self {
            Decision::Allow(_) => return Ok(()),
            Decision::Aborted(why) | Decision::Failed(why) => return Err(Status::internal(why)),
            Decision::Deny(reason) | Decision::NoOpinion(reason) => reason,
        };
        let scope = match target.namespace.as_str() {
            "" => "at the cluster scope".to_owned(),
            namespace => format!("in the namespace {}", quote(namespace)),
        };
        let what = if target.is_resource {
            format!(
                "resource {} in API group {} {scope}",
                quote(&target.full_resource()),
                quote(&target.group)
            )
        } else {
            format!("path {}", quote(&target.path))
        };
        let colon = if reason.is_empty() { "" } else { ": " };
        let why = format!("User {} cannot {} {what}{colon}{reason}", quote(&user.name), target.verb);
        Err(Status::forbidden(Named { group: &target.group, kind: &target.resource }, &target.name, &why))
    }
}
