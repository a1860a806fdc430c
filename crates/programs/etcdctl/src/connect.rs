//! Creates a client from global flags and environment variables.

use std::{path::Path, time::Duration};

use client::{Client, Endpoint, Settings, Tls, endpoint_entries};
use cmdline::{Notice, typed, variable_name, words};
use config::certs_dir::CertsDir;
use discovery::SystemNames;
use telemetry::log;
use telemetry::log::{Format as Layout, Level, Output};

use crate::{
    context::Context,
    fail::{BAD_ARGS, BAD_CONNECTION, BAD_FEATURE, ERROR, Failed},
    flag,
    output::{eprint_text, print_reason},
    password,
    print::Printer,
    text,
};

const PREFIX: &str = "ETCDCTL";
/// Minimum ping interval in Go's library, which raises shorter intervals to this value.
const PING_MIN: Duration = Duration::from_secs(10);
/// Time after which a command without a timeout reports why it is waiting.
const TIMEOUT: Duration = Duration::from_secs(3);
/// An interval for timers that should never fire.
const NEVER: Duration = Duration::from_secs(u32::MAX as u64);

/// How to connect to the cluster, and how to print replies.
#[derive(Debug)]
pub(crate) struct Reach {
    pub(crate) settings: Settings,
    pub(crate) printer: Printer,
}

impl Reach {
    /// # Errors
    /// When certificates are invalid, or the login fails.
    pub(crate) async fn client(&self) -> Result<Client, Failed> {
        open(&self.settings).await
    }
}

/// Opens a client. The errors have the texts of etcdctl.
pub(crate) async fn open(settings: &Settings) -> Result<Client, Failed> {
    if settings.endpoints.is_empty() {
        return Err(Failed::new(BAD_CONNECTION, "etcdclient: no available endpoints"));
    }
    check_files(&settings.tls)?;
    match Client::open(settings).await {
        Ok(client) => Ok(client),
        Err(error @ client::Error::Tls(_)) => Err(Failed::args(text_of(&error))),
        Err(error) => Err(Failed::new(BAD_CONNECTION, text_of(&error)).because(&error)),
    }
}

/// Reports once why a command without a timeout is waiting.
pub(crate) fn explain_waiting(client: &Client) {
    let client = client.clone();
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(TIMEOUT).await;
            if let Some(trouble) = client.trouble() {
                print_reason(Some(&format!("{trouble}; trying again")));
                return;
            }
        }
    });
}

/// Returns the valid endpoints. Invalid endpoints are skipped with a warning, as long as at least one is valid.
fn usable(endpoints: &[String]) -> Result<Vec<String>, Failed> {
    let mut good = Vec::new();
    let mut bad = Vec::new();
    for endpoint in endpoints {
        match Endpoint::parse(endpoint, false) {
            Ok(_) => good.push(endpoint.clone()),
            Err(error) => bad.push(error),
        }
    }
    match bad.first() {
        Some(error) if good.is_empty() => return Err(Failed::new(BAD_CONNECTION, error)),
        _ => bad.iter().for_each(|error| print_reason(Some(&error.to_string()))),
    }
    Ok(good)
}

fn text_of(error: &client::Error) -> String {
    crate::fail::text(error)
}

/// The checks that etcdctl makes before it connects, with the same messages.
fn check_files(tls: &Tls) -> Result<(), Failed> {
    let shown = |path: &Option<std::path::PathBuf>| {
        path.as_deref().map(|path| path.display().to_string()).unwrap_or_default()
    };
    if tls.cert.is_some() != tls.key.is_some() {
        let key = shown(&tls.key);
        let cert = shown(&tls.cert);
        let text = format!("KeyFile and CertFile must both be present[key: {key}, cert: {cert}]");
        return Err(Failed::args(text));
    }
    for path in [&tls.cert, &tls.key, &tls.ca].into_iter().flatten() {
        readable(path)?;
    }
    Ok(())
}

fn readable(path: &Path) -> Result<(), Failed> {
    match std::fs::File::open(path) {
        Ok(_) => Ok(()),
        Err(error) => {
            let reason = match error.kind() {
                std::io::ErrorKind::NotFound => "no such file or directory".to_owned(),
                std::io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
                _ => error.to_string(),
            };
            Err(Failed::new(BAD_ARGS, format!("open {}: {reason}", path.display())))
        }
    }
}

/// Starts the log on standard error, for the few commands that write to it.
pub(crate) fn start_log() {
    // This fails if the log was already started. Other errors cannot be reported anyway.
    let _ = log::start(Level::Info, Layout::Json, &[Output::Stderr]);
}

impl Context {
    /// Returns a client whose requests have the command's timeout, and the printer.
    pub(crate) async fn connect(&mut self) -> Result<(Client, Printer), Failed> {
        let mut reach = self.reach().await?;
        reach.settings.request_timeout = Some(self.command_timeout());
        Ok((reach.client().await?, reach.printer))
    }

    /// Returns a client whose requests have no timeout.
    pub(crate) async fn connect_patiently(&mut self) -> Result<(Client, Printer), Failed> {
        let reach = self.reach().await?;
        let client = reach.client().await?;
        explain_waiting(&client);
        Ok((client, reach.printer))
    }

    /// Reads the environment variables, then the global flags. Requests have no timeout yet.
    pub(crate) async fn reach(&mut self) -> Result<Reach, Failed> {
        self.take_variables()?;
        if self.flags.get(flag::DEBUG) {
            for entry in self.flags.iter().filter(|entry| entry.inherited) {
                eprint_text(&format!("{}={}\n", variable_name(PREFIX, entry.flag.name), entry.value));
            }
        }
        let endpoints = usable(&self.endpoints().await?)?;
        let mut tls = self.tls()?;
        let certificate = self.certify(&mut tls);
        let secure =
            tls.ca.is_some() || tls.cert.is_some() || tls.skip_verify || self.server_name().is_some();
        let (login, token) = self.credentials(certificate)?;
        let printer = Printer::new(self.flags.get(flag::WRITE_OUT), self.flags.get(flag::HEX))
            .ok_or_else(|| Failed::new(BAD_FEATURE, "unsupported output format"))?;
        let defaults = Settings::default();
        let limit = |name: typed::Int, default: usize| match usize::try_from(self.flags.get(name)) {
            Ok(0) | Err(_) => default,
            Ok(limit) => limit,
        };
        let keepalive = text::wait(self.flags.get(flag::KEEPALIVE_TIME));
        let settings = Settings {
            endpoints,
            secure: secure || !self.flags.get(flag::INSECURE_TRANSPORT),
            tls,
            login,
            token,
            dial_timeout: match text::wait(self.flags.get(flag::DIAL_TIMEOUT)) {
                Duration::ZERO => NEVER,
                timeout => timeout,
            },
            request_timeout: None,
            wait: true,
            keepalive_time: if keepalive.is_zero() { NEVER } else { keepalive.max(PING_MIN) },
            keepalive_timeout: text::wait(self.flags.get(flag::KEEPALIVE_TIMEOUT)),
            keepalive_while_idle: false,
            request_bytes_max: limit(flag::MAX_REQUEST_BYTES, defaults.request_bytes_max),
            reply_bytes_max: limit(flag::MAX_RECV_BYTES, defaults.reply_bytes_max),
            ..defaults
        };
        let send = self.flags.get(flag::MAX_REQUEST_BYTES);
        let receive = self.flags.get(flag::MAX_RECV_BYTES);
        if receive > 0 && send > receive {
            let text = format!(
                "gRPC message recv limit ({receive} bytes) must be greater than send limit ({send} bytes)"
            );
            return Err(Failed::new(BAD_CONNECTION, text));
        }
        Ok(Reach { settings, printer })
    }

    fn take_variables(&mut self) -> Result<(), Failed> {
        let others: &[&str] = if self.watches { &["WATCH_KEY", "WATCH_RANGE_END"] } else { &[] };
        for notice in self.flags.set_from_variables(PREFIX, &self.variables, others) {
            start_log();
            match notice {
                Notice::Unknown(variable) => {
                    log!(Warn, "unrecognized environment variable", "environment-variable" => variable);
                }
                Notice::Conflict(variable) => {
                    let what = "conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))";
                    log!(Fatal, what, "environment-variable" => variable);
                    return Err(Failed::quietly(ERROR));
                }
            }
        }
        // A password given with the user name on the command line takes precedence over a password from the
        // environment.
        let pair = self.flags.changed(flag::USER) && self.flags.get(flag::USER).contains(':');
        for (name, value) in std::mem::take(&mut self.usual.flags) {
            if !(self.flags.changed(&name) || pair && name == "password") {
                // Invalid values are ignored, as for all environment variables.
                let _ = self.flags.set(&name, &value);
            }
        }
        Ok(())
    }

    /// Returns the endpoints from DNS if a domain is given, otherwise from the flag.
    pub(crate) async fn endpoints(&self) -> Result<Vec<String>, Failed> {
        let domain = self.flags.get(flag::DISCOVERY_SRV);
        if !domain.is_empty() {
            let mut found = self.ask_dns(domain).await?;
            if !self.flags.get(flag::INSECURE_DISCOVERY) {
                found.retain(|endpoint| {
                    let secure = !endpoint.starts_with("http://");
                    if !secure {
                        eprint_text(&format!("ignoring discovered insecure endpoint \"{endpoint}\"\n"));
                    }
                    secure
                });
            }
            if !found.is_empty() {
                return Ok(found);
            }
        }
        Ok(endpoint_entries(self.flags.get(flag::ENDPOINTS)))
    }

    async fn ask_dns(&self, domain: &str) -> Result<Vec<String>, Failed> {
        let names = SystemNames::new().map_err(Failed::error)?;
        let suffix = self.flags.get(flag::DISCOVERY_SRV_NAME);
        let found = discovery::client_endpoints(&names, domain, suffix).await.map_err(Failed::error)?;
        Ok(found.iter().map(ToString::to_string).collect())
    }

    /// The server name to verify certificates against, if it differs from the endpoint's host name.
    fn server_name(&self) -> Option<String> {
        let domain = self.flags.get(flag::DISCOVERY_SRV);
        (!domain.is_empty() && !self.flags.get(flag::INSECURE_DISCOVERY)).then(|| domain.to_owned())
    }

    fn tls(&self) -> Result<Tls, Failed> {
        let file = |name: typed::Text| match self.flags.get(name) {
            "" if self.flags.changed(name) => {
                Err(Failed::args(format!("empty string is passed to --{name} option")))
            }
            "" => Ok(None),
            path => Ok(Some(words::to_os(path).into())),
        };
        Ok(Tls {
            cert: file(flag::CERT)?,
            key: file(flag::KEY)?,
            ca: file(flag::CACERT)?,
            skip_verify: self.flags.get(flag::INSECURE_SKIP_TLS_VERIFY),
            server_name: self.server_name(),
        })
    }

    /// Fills in the missing files of `tls` from the certificate directory, if there is one.
    fn certify(&self, tls: &mut Tls) -> Certificate {
        let Some(dir) = &self.usual.certs_dir else { return Certificate::Given };
        let chosen = CertsDir::open(dir).and_then(|dir| {
            tls.ca.get_or_insert_with(|| dir.authority());
            if tls.cert.is_some() || tls.key.is_some() {
                return Ok(Certificate::Given);
            }
            let (identity, is_login) = dir.for_user(self.flags.get(flag::USER))?;
            tls.cert = Some(identity.certificate.clone());
            tls.key = Some(identity.key.clone());
            Ok(if is_login { Certificate::OfUser } else { Certificate::Chosen })
        });
        chosen.unwrap_or_else(|why| {
            eprint_text(&format!("Warning: MAINSTAY_CERTS_DIR: {why}\n"));
            Certificate::Given
        })
    }

    /// Returns user name and password for a login, or a token.
    fn credentials(&self, certificate: Certificate) -> Result<(Login, Option<String>), Failed> {
        let token = self.flags.get(flag::AUTH_JWT_TOKEN);
        if !token.is_empty() {
            return Ok((None, Some(token.to_owned())));
        }
        let user = self.flags.get(flag::USER);
        let password = self.flags.get(flag::PASSWORD);
        if certificate == Certificate::OfUser && password.is_empty() {
            return Ok((None, None));
        }
        let login = login(user, password, "Password: ")?;
        // etcdctl ignores a user without a password. Here the command would then run as somebody else, usually as root.
        if certificate == Certificate::Chosen && login.is_none() && !user.is_empty() {
            let name = golang::quote(user.split(':').next().unwrap_or_default());
            return Err(Failed::args(format!(
                "the user {name} has no certificate in MAINSTAY_CERTS_DIR, and no password was given: use --user NAME:PASSWORD, or create one with `mainstay cert user NAME`"
            )));
        }
        Ok((login, None))
    }
}

/// Where the client's certificate comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Certificate {
    /// From flags or variables, if there is one.
    Given,
    /// From the certificate directory, and it logs in as `--user`.
    OfUser,
    /// From the certificate directory, only to connect. `--user` needs a password.
    Chosen,
}

/// User name and password; `None` without a login.
pub(crate) type Login = Option<(String, String)>;

/// Reads the user name and the password from two flags. If neither flag contains the password, prompts for
/// it. Without a user name, there is no login.
pub(crate) fn login(user: &str, password: &str, prompt: &str) -> Result<Login, Failed> {
    if user.is_empty() {
        return Ok(None);
    }
    let (name, password) = match (password, user.split_once(':')) {
        ("", Some((name, password))) => (name.to_owned(), password.to_owned()),
        ("", None) => (user.to_owned(), password::ask(prompt)?),
        (password, _) => (user.to_owned(), password.to_owned()),
    };
    Ok(if name.is_empty() || password.is_empty() { None } else { Some((name, password)) })
}
