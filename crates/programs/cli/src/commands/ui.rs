//! `ui`: serves the web page on loopback, and reads the cluster for it with the command's credentials.
//!
//! Other users of the machine can reach the port, and other websites can make the browser do so. So all but the page's files
//! needs a token. It is in the fragment of the printed address, and comes back in a header: a cookie would also go to every
//! other port of this host.

mod calls;
mod figures;

use std::{net::SocketAddr, sync::Arc};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use client::Interrupt;
use crypto::{
    digest::{Digest, SHA256, digest},
    rand,
};
use http::{Method, Request, StatusCode};
use routes::{Access, Mount, Program, Route};
use serve::{Answer, Config, Listen, Listener, RequestBody, Routes, Traffic};
use webpage::{
    Assets,
    guard::{self, Names},
};

use self::figures::Figures;
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag, output,
    table::Row,
};

struct Site {
    /// A digest, so that the time of a comparison says nothing about the token.
    token: Digest,
    assets: Assets,
    figures: Figures,
}

pub(crate) async fn run(context: Context) -> Done {
    let sockets = open(context.flags.get(flag::LISTEN))?;
    let random = rand::generate::<[u8; 24]>(&rand::SystemRandom::new());
    let token = URL_SAFE_NO_PAD
        .encode(random.map_err(|_| Failed::new("the system gives no random numbers"))?.expose());
    let figures = Figures::open(&context).await?;
    let site =
        Arc::new(Site { token: digest(&SHA256, token.as_bytes()), assets: Assets::default(), figures });
    let rows = Route::ALL.iter().copied().filter(|route| route.row().program == Program::Ui);
    let routes = rows.fold(Routes::default(), |routes, route| {
        let site = Arc::clone(&site);
        routes.mount(route, move |_, request| Arc::clone(&site).answer(route, request))
    });
    let server = routes
        .serve(Config::default(), sockets)
        .map_err(|error| Failed::new(format!("the page cannot be served: {error}")))?;
    let mut interrupt =
        Interrupt::new().map_err(|error| Failed::new(format!("signals cannot be caught: {error}")))?;
    for bound in server.addresses() {
        let url = format!("http://{bound}/ui/#token={token}");
        let plain = format!(
            "{}see the cluster at {url}\nThis address reads with your permissions: keep it to yourself. Ctrl-C stops it.\n",
            context.header()
        );
        output::one(context.format, Row::new([("url", url.as_str().into())], vec![url.clone()]), plain)?;
    }
    tokio::select! {
        () = interrupt.wait() => {}
        refusal = site.figures.follow(&context) => return Err(refusal),
        () = site.figures.record() => {}
    }
    Ok(())
}

fn open(address: &str) -> Done<serve::Sockets> {
    let wrong = |why: String| Failed::misused(format!("--listen {address}: {why}"));
    let parsed = address.replace("localhost", "127.0.0.1").parse::<SocketAddr>().ok();
    let loopback = parsed.filter(|address| address.ip().is_loopback()).ok_or_else(|| {
        wrong("it is not a loopback address with a port, and the page has no TLS".into())
            .next("--listen 127.0.0.1:9381; from another machine, forward that port with ssh -L")
    })?;
    let listener = Listener::parse(&format!("http://{loopback}"), Traffic::Http)
        .map_err(|error| wrong(error.to_string()))?;
    serve::open(&Listen { listeners: vec![listener], ..Listen::default() })
        .map_err(|error| wrong(error.to_string()))
}

impl Site {
    async fn answer(self: Arc<Site>, route: Route, request: Request<RequestBody>) -> Answer {
        let (request, body) = request.into_parts();
        let is_open = route.access() == Access::Anyone;
        let refuse = if is_open { guard::refuse_name } else { guard::refuse_site };
        if let Some(refusal) = refuse(&Names::default(), false, &request) {
            return refusal.into();
        }
        let token = request.headers.get(guard::FROM_PAGE).map(|token| digest(&SHA256, token.as_bytes()));
        if !is_open && token.is_none_or(|token| token.as_ref() != self.token.as_ref()) {
            return calls::without_token();
        }
        if request.method != Method::GET && route != Route::LocalCalls {
            return Answer::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
        }
        let name = request.uri.path().strip_prefix(route.path()).unwrap_or_default();
        let found = match route {
            Route::LocalRoot => Ok(Some(webpage::data::redirect())),
            Route::LocalFiles => Ok(self.assets.answer(name, &request.headers)),
            Route::LocalCalls => {
                return calls::answer(&self.figures.client, name, body).await.unwrap_or_else(calls::refusal);
            }
            Route::LocalData => self.figures.data(name).await,
            Route::LocalUsage => self.figures.usage(request.uri.query().unwrap_or_default()).await.map(Some),
            Route::LocalTop => self.figures.top().await.map(Some),
            _ => Ok(None),
        };
        found.map_or_else(calls::refusal, |page| {
            page.map_or_else(|| Answer::error(StatusCode::NOT_FOUND, "404 page not found"), Answer::from)
        })
    }
}
