//! The flags, arguments and environment of a command.

mod choice;
pub(crate) mod file;
mod kubeadm;
pub(crate) mod password;
mod suggest;

use std::{
    path::{Path, PathBuf},
    pin::Pin,
    sync::{Arc, OnceLock},
    time::Duration,
};

use advice::Cluster;
use client::{Client, Endpoint, Settings, Tls, endpoint_entries, with_usual_port};
use cmdline::{Call, Flags, typed, value_of, variable_name, words};
use config::certs_dir::CertsDir;
use proto::etcdserverpb as pb;
use serde::de::DeserializeOwned;
use survey::Survey;

pub(crate) use self::{
    choice::CONNECTION,
    suggest::{cluster_of_entry, with_ports},
};
use self::{
    choice::{Choice, PASSWORDS},
    file::ContextFile,
};
use crate::{
    clusters::Entry,
    fail::{Done, Failed},
    flag,
    output::{self, Format},
};

/// Prefixes of environment variables that set flags. Many users already have etcdctl's variables.
const PREFIXES: [&str; 2] = ["MAINSTAY", "ETCDCTL"];

/// Time after which a command without a time limit reports that no member is reachable.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The flags, the arguments and the output format.
#[derive(Clone, Debug)]
pub(crate) struct Context {
    pub(crate) flags: Flags,
    pub(crate) args: Vec<String>,
    pub(crate) format: Format,
    /// Flags whose values were not typed: they come from the environment, a context or the cluster.
    from_variables: Vec<&'static str>,
    pub(crate) contexts: ContextFile,
    /// The variable that takes precedence over the current context.
    pub(crate) overriding: Option<&'static str>,
    choice: Choice,
    /// The connection of this control-plane node, if nothing names a cluster and the command does not use it.
    unused_node: Option<kubeadm::Connection>,
    /// What leads suggested commands to this cluster.
    pub(crate) cluster: Cluster,
    /// The password from a file or the terminal, which is read once.
    password: Arc<OnceLock<Done<String>>>,
}

impl Context {
    pub(crate) fn new(call: Call<Run>, variables: Vec<(String, String)>) -> Done<Context> {
        Context::of(&call.path, call.flags, call.args, &variables)
    }

    /// `path` names the command.
    pub(crate) fn of(
        path: &[&str],
        mut flags: Flags,
        args: Vec<String>,
        variables: &[(String, String)],
    ) -> Done<Context> {
        let contexts = ContextFile::locate(variables);
        let choice = choice::choose(path, &mut flags, variables, &contexts)?;
        let given = if let Choice::Context(entry) = &choice { choice::flags_of(entry) } else { Vec::new() };
        let is_settled = |name: &&str| {
            *name == flag::CONTEXT.0
                || !given.is_empty() && (CONNECTION.contains(name) || PASSWORDS.contains(name))
        };
        let inherited: Vec<_> = flags
            .iter()
            .filter(|entry| entry.inherited && !entry.changed)
            .map(|entry| entry.flag.name)
            .filter(|name| !is_settled(name))
            .collect();
        let mut from_variables = Vec::new();
        for (name, value) in given {
            if flags.find(name).is_some_and(|entry| !entry.changed) {
                flags.set_plainly(name, &value).map_err(Failed::misused)?;
                from_variables.push(name);
            }
        }
        for name in inherited {
            let names = PREFIXES.iter().map(|prefix| variable_name(prefix, name));
            let mut values = names.filter_map(|variable| Some((value_of(variables, &variable)?, variable)));
            if let Some((value, variable)) = values.next() {
                flags
                    .set_plainly(name, value)
                    .map_err(|reason| Failed::misused(format!("in the variable {variable}: {reason}")))?;
                from_variables.push(name);
            }
        }
        let name = flags.get(flag::OUTPUT);
        let is_raw = name == Format::RAW && path == ["get"];
        let format = Format::from_name(if is_raw { "" } else { name }).ok_or_else(|| {
            Failed::misused(format!("--output has no format {name:?}"))
                .next(format!("one of {}", Format::NAMES.join(", ")))
        })?;
        let overriding = choice::overriding(variables);
        let cluster = suggest::cluster_of(path, &flags, &choice, &from_variables, variables);
        Ok(Context {
            flags,
            args,
            format,
            from_variables,
            contexts,
            overriding,
            choice,
            unused_node: None,
            cluster,
            password: Arc::default(),
        })
    }

    /// Like [`Context::new`], with what this machine says about its cluster.
    pub(crate) fn on_this_machine(call: Call<Run>, variables: Vec<(String, String)>) -> Done<Context> {
        let mut context = Context::of(&call.path, call.flags, call.args, &variables)?;
        context.look_at_node(&call.path, Path::new(kubeadm::MANIFEST))?;
        Ok(context)
    }

    fn look_at_node(&mut self, path: &[&str], manifest: &Path) -> Done {
        if !matches!(self.choice, Choice::Flags) || CONNECTION.iter().any(|name| self.flags.changed(name)) {
            return Ok(());
        }
        let Some(node) = kubeadm::Connection::read(manifest) else { return Ok(()) };
        if !matches!(path, [name] if kubeadm::READERS.contains(name)) {
            self.unused_node = Some(node);
            return Ok(());
        }
        output::eprint_text(&format!("Using the endpoints and certificates in {}\n", manifest.display()));
        for (name, value) in node.0 {
            self.set(name, &value)?;
            self.cluster = std::mem::take(&mut self.cluster).with_flag(name, &value);
        }
        Ok(())
    }

    /// A copy with the same flags, for checking the cluster after a command has failed.
    pub(crate) fn again(&self) -> Context {
        Context { args: Vec::new(), ..self.clone() }
    }

    /// The context that the command uses.
    pub(crate) fn named(&self) -> Option<&Entry> {
        match &self.choice {
            Choice::Context(entry) => Some(entry),
            Choice::Flags | Choice::Unclear(_) => None,
        }
    }

    /// Fails if it is not clear which cluster is meant.
    pub(crate) fn check_choice(&self) -> Done {
        match &self.choice {
            Choice::Unclear(failed) => Err(failed.clone()),
            Choice::Flags | Choice::Context(_) => Ok(()),
        }
    }

    /// Names the context at the start of a header; empty without one.
    pub(crate) fn header(&self) -> String {
        self.named()
            .map(|entry| format!("context {}: ", output::shown(entry.name.as_bytes())))
            .unwrap_or_default()
    }

    /// Names the context on standard error, before a change that asks no question.
    pub(crate) fn announce(&self) {
        if let Some(entry) = self.named() {
            output::eprint_text(&format!("In context {}:\n", output::shown(entry.name.as_bytes())));
        }
    }

    /// Gives a flag a value that the command has found out.
    pub(crate) fn set(&mut self, flag: impl AsRef<str>, value: &str) -> Done {
        self.flags.reset(flag.as_ref());
        self.from_variables.extend(self.flags.find(flag.as_ref()).map(|entry| entry.flag.name));
        self.flags.set_plainly(flag.as_ref(), value).map_err(Failed::misused)
    }

    /// The settings of a client for the cluster.
    ///
    /// # Errors
    /// When flags contradict each other.
    pub(crate) fn settings(&self) -> Done<Settings> {
        self.check_choice()?;
        let file = |name: typed::Text| -> Option<PathBuf> {
            Some(self.flags.get(name)).filter(|path| !path.is_empty()).map(|path| words::to_os(path).into())
        };
        let mut tls = Tls {
            ca: file(flag::CACERT),
            cert: file(flag::CERT),
            key: file(flag::KEY),
            skip_verify: self.flags.get(flag::INSECURE_SKIP_TLS_VERIFY),
            server_name: None,
        };
        if tls.cert.is_some() != tls.key.is_some() {
            return Err(Failed::misused("--cert and --key must be given together"));
        }
        let mut is_certified = false;
        if let Some(dir) = file(flag::CERTS_DIR) {
            is_certified = certify(&mut tls, &dir, self.flags.get(flag::USER))
                .map_err(|why| Failed::misused(format!("--certs-dir: {why}")))?;
        }
        let login = if is_certified && !PASSWORDS.iter().any(|name| self.flags.changed(name)) {
            None
        } else {
            self.login()?
        };
        let endpoints = self.endpoints()?;
        Ok(Settings {
            endpoints,
            secure: tls.ca.is_some() || tls.cert.is_some() || tls.skip_verify,
            tls,
            login,
            dial_timeout: self.timeout(),
            request_timeout: Some(self.timeout()),
            ..Settings::default()
        })
    }

    /// The name and the password; `None` if no user is given.
    fn login(&self) -> Done<Option<(String, String)>> {
        let user = self.flags.get(flag::USER);
        let is_overridden = self.is_nearer("password-file", "password");
        let password = if is_overridden { "" } else { self.flags.get(flag::PASSWORD) };
        if user.is_empty() {
            return Ok(None);
        }
        Ok(Some(
            match user.split_once(':').filter(|_| password.is_empty() || self.is_nearer("user", "password")) {
                Some((name, password)) => (name.to_owned(), password.to_owned()),
                None if password.is_empty() => {
                    (user.to_owned(), self.password.get_or_init(|| self.read_password(user)).clone()?)
                }
                None => (user.to_owned(), password.to_owned()),
            },
        ))
    }

    fn read_password(&self, user: &str) -> Done<String> {
        match self.flags.get(flag::PASSWORD_FILE) {
            "" => password::ask(&format!("{}password of {user:?}: ", self.header())).ok_or_else(|| {
                let others = if self.named().is_some() {
                    ""
                } else {
                    "; or --user NAME:PASSWORD, or MAINSTAY_PASSWORD in the environment"
                };
                Failed::misused(format!("the password of {user:?} is missing"))
                    .next(format!("--password-file FILE{others}"))
            }),
            file => password::read(Path::new(&words::to_os(file)))
                .map_err(|why| Failed::misused(format!("--password-file: {why}"))),
        }
    }

    /// Whether the flag named `flag` was set on the command line, and the flag named `than` in the environment.
    fn is_nearer(&self, flag: &str, than: &str) -> bool {
        let from_variable = |name: &str| self.from_variables.contains(&name);
        self.flags.changed(flag) && !from_variable(flag) && from_variable(than)
    }

    /// Whether a flag is on the command line, and not only in the environment.
    pub(crate) fn is_typed(&self, flag: typed::Text) -> bool {
        self.flags.changed(flag) && !self.from_variables.contains(&flag.0)
    }

    /// The valid endpoints. Invalid endpoints cause only a warning, as long as at least one is valid.
    fn endpoints(&self) -> Done<Vec<String>> {
        let listed = endpoint_entries(self.flags.get(flag::ENDPOINTS));
        let mut good = Vec::new();
        let mut bad = Vec::new();
        for entry in listed.iter().map(|entry| with_usual_port(entry)) {
            match Endpoint::parse(&entry, false) {
                Ok(_) => good.push(entry),
                Err(error) => bad.push(error.to_string()),
            }
        }
        if good.is_empty() {
            let what = bad.into_iter().next().unwrap_or_else(|| "--endpoints is empty".to_owned());
            return Err(Failed::misused(what).next("--endpoints HOST:PORT,..."));
        }
        bad.iter().for_each(|error| output::eprint_text(&format!("Warning: {error}\n")));
        Ok(good)
    }

    /// A client whose calls time out after `--timeout`.
    pub(crate) async fn connect(&self) -> Done<Client> {
        Ok(Client::open(&self.settings()?).await?)
    }

    /// A client whose calls have no time limit. If no member is reachable, this is reported once.
    pub(crate) async fn connect_patiently(&self) -> Done<Client> {
        let settings = Settings { request_timeout: None, wait: true, ..self.settings()? };
        let client = Client::open(&settings).await?;
        let waiting = client.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(TIMEOUT).await;
                if let Some(trouble) = waiting.trouble() {
                    output::eprint_text(&format!("waiting for a member: {trouble}\n"));
                    return;
                }
            }
        });
        Ok(client)
    }

    /// One look at the cluster.
    pub(crate) async fn survey(&self) -> Done<Survey> {
        let http = self.flags.optional(flag::HTTP_ENDPOINTS).unwrap_or_default();
        Ok(Survey::take(&self.settings()?, http).await?)
    }

    /// See [`survey::pages::first`].
    pub(crate) async fn page<T: DeserializeOwned>(
        &self,
        client: &Client,
        path: &str,
        keys: pb::RangeRequest,
    ) -> Done<Option<T>> {
        let http_endpoints = self.flags.optional(flag::HTTP_ENDPOINTS).unwrap_or_default();
        Ok(survey::pages::first(client, http_endpoints, path, keys).await?)
    }

    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_nanos(u64::try_from(self.flags.get(flag::TIMEOUT)).unwrap_or(0).max(1_000_000))
    }

    pub(crate) fn arg(&self, at: usize) -> &str {
        self.args.get(at).map_or("", String::as_str)
    }

    /// An argument as bytes, which need not be UTF-8.
    pub(crate) fn bytes(&self, at: usize) -> Vec<u8> {
        words::to_bytes(self.arg(at))
    }
}

/// Fills in the missing files of `tls` from a certificate directory. `user` is the value of `--user`. Returns whether
/// the certificate belongs to that user and `user` has no password, so that no login is needed.
///
/// # Errors
/// When the directory is unreadable, or it is not clear which certificate to use.
pub(crate) fn certify(tls: &mut Tls, dir: &Path, user: &str) -> Result<bool, String> {
    let dir = CertsDir::open(dir)?;
    tls.ca.get_or_insert_with(|| dir.authority());
    if tls.cert.is_some() {
        return Ok(false);
    }
    let (identity, is_login) = dir.for_user(user)?;
    tls.cert = Some(identity.certificate.clone());
    tls.key = Some(identity.key.clone());
    Ok(is_login)
}

/// The function of a command.
pub(crate) type Run = fn(Context) -> Pin<Box<dyn Future<Output = Done>>>;

#[cfg(test)]
mod tests {
    use super::*;

    /// The credentials that result from these arguments and environment variables.
    fn login(typed: &[&str], variables: &[(&str, &str)]) -> Option<(String, String)> {
        let words: Vec<String> = ["status"].iter().chain(typed).map(|word| (*word).to_owned()).collect();
        let call = crate::parse(&words).unwrap();
        let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Context::new(call, variables.collect()).unwrap().login().unwrap()
    }

    #[test]
    fn flags_take_precedence_over_the_environment() {
        let pair = |name: &str, password: &str| Some((name.to_owned(), password.to_owned()));
        let variable = [("MAINSTAY_PASSWORD", "old")];
        for (typed, variables, expected) in [
            (&["--user", "root:p:q"][..], &[][..], pair("root", "p:q")),
            (&["--user", "root:new"], &variable, pair("root", "new")),
            (&["--user", "root"], &variable, pair("root", "old")),
            // As in etcdctl, the name may contain a colon.
            (&["--user", "a:b", "--password", "p"], &[], pair("a:b", "p")),
            (&[], &[("MAINSTAY_USER", "a:b"), ("MAINSTAY_PASSWORD", "p")], pair("a:b", "p")),
            (&[], &variable, None),
            (
                &["--user", "root"],
                &[("MAINSTAY_PASSWORD", "\r"), ("ETCDCTL_PASSWORD", "p\r")],
                pair("root", "p"),
            ),
        ] {
            assert_eq!(login(typed, variables), expected, "{typed:?} {variables:?}");
        }
    }
}
