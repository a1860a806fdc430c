//! Fetches lost data from other members, before this member starts.

use std::{
    any::Any,
    collections::{BTreeMap, BTreeSet},
    fmt, io,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use http::{HeaderValue, Method, Request, Response, StatusCode, header::TE};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use node::{Donors, EntryName, Release, RepairRequest};
use routes::Route;
use telemetry::log;
use tokio::{
    runtime::{self, Runtime},
    time::{sleep, timeout},
};
use types::{MemberId, raft::Entry};
use vfs::{Disk, OpenMode};

use super::{ANSWER_DATA_MAX, ANSWER_SLACK, NAMES_MAX, answered, question};
use crate::{
    Stream,
    compat::{
        CLUSTER_ID, CLUSTER_VERSION_MIN, MIN_CLUSTER_VERSION, PROOF, SERVER_FROM, SERVER_VERSION, SUCCESSOR,
    },
    config::DialOptions,
    dial::{Dialer, Link, refusal},
    incoming::compare,
    join,
    pipeline::body_of,
    secret::Secret,
    urls::Url,
};

/// Pause between two rounds of requests.
const PAUSE: Duration = Duration::from_secs(1);
/// A member that sends nothing for this long is skipped.
const SILENCE: Duration = Duration::from_secs(30);

/// Starts to answer [`Route::Confirm`] at this member's peer URLs, with [`RepairSource::secret`], until the result is
/// dropped.
pub type AnswerDonors = Arc<dyn Fn() -> io::Result<Box<dyn Any>> + Send + Sync>;

/// Connects to members that may have the data that this one has lost.
#[derive(Clone)]
pub struct RepairSource {
    /// How to connect to the other members.
    pub way: DialOptions,
    /// Timeout for connecting.
    pub dial_timeout: Duration,
    /// How long to retry members that cannot be reached, or do not have the data yet.
    pub timeout: Duration,
    /// The version that this member reports to the others.
    pub release: Release,
    /// The disk that received databases are written to.
    pub disk: Arc<dyn Disk>,
    /// Lets the others confirm that the requests come from this member.
    pub secret: Secret,
    /// See [`AnswerDonors`].
    pub answer_donors: AnswerDonors,
}

impl fmt::Debug for RepairSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RepairSource").finish_non_exhaustive()
    }
}

/// The result of asking one member.
enum Asked<T> {
    Got(T),
    /// A later attempt may succeed.
    NotNow(String),
    /// The member that was asked cannot help.
    Never(String),
}

impl Donors for RepairSource {
    fn voters(&self, request: &RepairRequest) -> Vec<MemberId> {
        let answers = join::survey(&request.urls, self.way.clone(), self.dial_timeout).unwrap_or_default();
        let listings = answers.into_iter().filter_map(join::Presence::listing);
        let voters = |listing: join::Listing| {
            let ids = listing.cluster.members.into_iter().map(|member| member.id);
            ids.filter(move |id| !listing.learners.contains(id))
        };
        listings.filter(|listing| listing.cluster.id == request.cluster).flat_map(voters).collect()
    }

    fn successor(&self, request: &RepairRequest) -> Option<String> {
        let member = request.member;
        let cluster = request.cluster;
        let release = self.release;
        // The request names no receiver, so it does not open a stream even if it reaches a member of our
        // cluster.
        let ask = move |dialer: Dialer, url: Url| async move {
            let dial = Request::get(format!("{}/{member}", Stream::Message.path()))
                .header(SERVER_FROM, member.to_string())
                .header(SERVER_VERSION, release.text())
                .header(MIN_CLUSTER_VERSION, CLUSTER_VERSION_MIN)
                .header(CLUSTER_ID, cluster.to_string());
            let dial = dial.body(body_of("")).map_err(io::Error::other)?;
            Ok(dialer.request(&mut None, &url, dial).await?.headers().contains_key(SUCCESSOR))
        };
        let answers = join::ask_each(&request.urls, self.way.clone(), self.dial_timeout, ask).ok()?;
        let found = request.urls.iter().zip(answers).find(|(_, answer)| matches!(answer, Ok(true)));
        found.map(|(url, _)| url.clone())
    }

    fn entries(&self, request: &RepairRequest, named: &[EntryName]) -> Result<Vec<Entry>, String> {
        let mut missing: BTreeSet<EntryName> = named.iter().copied().collect();
        let mut found = BTreeMap::new();
        let asked = self.ask_all(request, |asker, donor| {
            let got = asker.entries_of(donor, &mut missing, &mut found);
            match got {
                Ok(()) if missing.is_empty() => Asked::Got(()),
                Ok(()) => Asked::Never(format!("it lacks {} of the entries", missing.len())),
                Err(failure) => failure,
            }
        });
        // A partial result is useful too, because the entries that were found can be repaired.
        if found.is_empty() { asked.map(|()| Vec::new()) } else { Ok(found.into_values().collect()) }
    }

    fn database(
        &self,
        request: &RepairRequest,
        to: &Path,
        judge: &mut dyn FnMut() -> Result<(), String>,
    ) -> Result<(), String> {
        self.ask_all(request, |asker, donor| {
            let got = asker.database_of(donor, &*self.disk, to);
            let taken = got.and_then(|()| judge().map_err(Asked::NotNow));
            match taken {
                Ok(()) => Asked::Got(()),
                Err(failure) => {
                    // If this fails, the next start removes the file.
                    let _ = self.disk.remove_file(to);
                    failure
                }
            }
        })
    }
}

impl RepairSource {
    /// Asks the URLs one after the other, in rounds, until one succeeds, all have permanently refused, or the
    /// timeout expires.
    fn ask_all<T>(
        &self,
        request: &RepairRequest,
        mut ask: impl FnMut(&Asker<'_>, &Candidate) -> Asked<T>,
    ) -> Result<T, String> {
        let _answering = (self.answer_donors)()
            .map_err(|error| format!("the other members could not confirm the request: {error}"))?;
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| format!("no member can be asked: {error}"))?;
        // The runtime must also be entered for timers that are created outside of its tasks.
        let _inside = runtime.enter();
        let dialer = Dialer::new(self.way.clone(), self.dial_timeout);
        let asker = Asker {
            runtime: &runtime,
            dialer: &dialer,
            request,
            release: self.release,
            secret: &self.secret,
        };
        let begun = Instant::now();
        loop {
            let mut failures = Vec::new();
            let mut again = false;
            for donor in asker.others() {
                let url = &donor.url;
                let why = match ask(&asker, &donor) {
                    Asked::Got(got) => return Ok(got),
                    Asked::Never(why) => why,
                    Asked::NotNow(why) => {
                        again = true;
                        why
                    }
                };
                log!(Warn, "a member did not send the lost data",
                    "remote-peer-url" => url.to_string(), "error" => why.clone());
                failures.push(format!("{url}: {why}"));
            }
            if failures.is_empty() {
                return Err("no other member is known".into());
            }
            if !again || begun.elapsed() > self.timeout {
                return Err(failures.join("; "));
            }
            runtime.block_on(sleep(PAUSE));
        }
    }
}

/// An address of a member that may have the data.
struct Candidate {
    /// `None` if no member has listed the cluster.
    id: Option<MemberId>,
    url: Url,
}

struct Asker<'a> {
    runtime: &'a Runtime,
    dialer: &'a Dialer,
    request: &'a RepairRequest,
    release: Release,
    secret: &'a Secret,
}

impl Asker<'_> {
    /// URLs of the other members, as known locally and as reported by the first member that responds.
    fn others(&self) -> Vec<Candidate> {
        let known: Vec<Url> = self.request.urls.iter().filter_map(|text| Url::parse(text)).collect();
        let listed = known.iter().find_map(|url| {
            let asked = timeout(self.dialer.timeout, join::ask(self.dialer, url));
            let cluster = self.runtime.block_on(async { asked.await.ok()?.ok() })?;
            (cluster.id == self.request.cluster).then_some(cluster.members)
        });
        let Some(members) = listed else {
            return known.into_iter().map(|url| Candidate { id: None, url }).collect();
        };
        let others = members.iter().filter(|member| member.id != self.request.member);
        let urls = others.flat_map(|member| member.urls.iter().map(|text| (member.id, text)));
        urls.filter_map(|(id, text)| Some(Candidate { id: Some(id), url: Url::parse(text)? })).collect()
    }

    fn send<T>(
        &self,
        link: &mut Option<Link>,
        donor: &Candidate,
        method: Method,
        route: Route,
        body: String,
    ) -> Result<Response<Incoming>, Asked<T>> {
        let cannot = |error: io::Error| Asked::NotNow(error.to_string());
        let mut request = Request::builder()
            .method(method)
            .uri(route.path())
            .header(SERVER_FROM, self.request.member.to_string())
            .header(SERVER_VERSION, self.release.text())
            .header(MIN_CLUSTER_VERSION, CLUSTER_VERSION_MIN)
            .header(CLUSTER_ID, self.request.cluster.to_string())
            // Without this header the other member sends no trailer.
            .header(TE, HeaderValue::from_static("trailers"))
            .body(body_of(body))
            .map_err(|error| cannot(io::Error::other(error)))?;
        if let Some(id) = self.request.founding {
            crate::founding::add(node::FoundingClaim::Known(id), request.headers_mut());
        }
        if let Some(id) = donor.id {
            request.headers_mut().insert(PROOF, self.secret.proof(id));
        }
        let asked = timeout(SILENCE, self.dialer.request(link, &donor.url, request));
        let response = match self.runtime.block_on(asked) {
            Ok(response) => response.map_err(cannot)?,
            Err(_) => return Err(Asked::NotNow("no answer".into())),
        };
        let status = response.status();
        if status == StatusCode::OK {
            return Ok(response);
        }
        let text = self.runtime.block_on(refusal(response.into_body()));
        Err(match status {
            StatusCode::NOT_FOUND => {
                Asked::Never("that member does not support repairs (etcd members do not)".into())
            }
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                Asked::NotNow(text)
            }
            _ => Asked::Never(format!("unexpected status {status}: {text}")),
        })
    }

    /// Fetches missing entries from `donor` and moves them from `missing` to `found`.
    fn entries_of<T>(
        &self,
        donor: &Candidate,
        missing: &mut BTreeSet<EntryName>,
        found: &mut BTreeMap<EntryName, Entry>,
    ) -> Result<(), Asked<T>> {
        let mut link = None;
        let mut unasked: Vec<EntryName> = missing.iter().copied().collect();
        while !unasked.is_empty() {
            let names = &unasked[..unasked.len().min(NAMES_MAX)];
            let response =
                self.send(&mut link, donor, Method::POST, Route::RepairEntries, question(names))?;
            let body = Limited::new(response.into_body(), ANSWER_DATA_MAX + ANSWER_SLACK).collect();
            let body = self.runtime.block_on(async { timeout(SILENCE, body).await });
            let body = match body {
                Ok(Ok(body)) => body.to_bytes(),
                Ok(Err(error)) => return Err(Asked::NotNow(error.to_string())),
                Err(_) => return Err(Asked::NotNow("the answer stopped arriving".into())),
            };
            let entries = answered(body).map_err(Asked::Never)?;
            let before = missing.len();
            for entry in entries {
                let name = EntryName::of(&entry);
                if missing.remove(&name) {
                    found.insert(name, entry);
                }
            }
            if missing.len() == before {
                // The member has none of these entries.
                unasked.drain(..unasked.len().min(NAMES_MAX));
            } else {
                unasked.retain(|name| missing.contains(name));
            }
        }
        Ok(())
    }

    /// Writes the database of `donor` to a file.
    fn database_of<T>(&self, donor: &Candidate, disk: &dyn Disk, to: &Path) -> Result<(), Asked<T>> {
        let mut link = None;
        let mut body =
            self.send(&mut link, donor, Method::GET, Route::RepairDatabase, String::new())?.into_body();
        let received = self.runtime.block_on(async {
            disk.open(to, OpenMode::Create)?.set_len(0)?;
            let file = cipher::open(disk, to, OpenMode::ReadWrite)?;
            let mut len = 0;
            let mut sum = 0;
            let mut compared = false;
            while let Some(frame) =
                timeout(SILENCE, body.frame()).await.map_err(|_| io::ErrorKind::TimedOut)?
            {
                match frame.map_err(io::Error::other)?.into_data() {
                    Ok(bytes) => {
                        file.write_all_at(&bytes, len)?;
                        len += bytes.len() as u64;
                        sum = crc32c::crc32c_append(sum, &bytes);
                    }
                    Err(frame) => {
                        compare(frame.trailers_ref(), sum)?;
                        compared = true;
                    }
                }
            }
            if !compared || len == 0 {
                return Err(io::Error::other("the answer has no checksum"));
            }
            file.sync_data()
        });
        received.map_err(|error| Asked::NotNow(error.to_string()))
    }
}
