//! The HTTP endpoints that `mainstay encryption` uses to read a member's report and to start a rotation.

use http::{HeaderValue, Method, Response, StatusCode, header::CONTENT_TYPE};
use routes::{Mount, Route};
use serde_json::json;
use serve::{Answer, Routes};
use ui::Site;

use super::Handle;

impl Handle {
    /// Adds both endpoints. `site` refuses cross-site browser requests.
    pub(crate) fn mount(&self, routes: Routes, site: &Site) -> Routes {
        [(Route::Encryption, Method::GET), (Route::Rotate, Method::POST)].into_iter().fold(
            routes,
            |routes, (route, method)| {
                let handle = self.clone();
                let site = site.clone();
                routes.mount(route, move |peer, request| {
                    let (request, _) = request.into_parts();
                    let refusal = match site.refuse_other_sites(&peer, &request) {
                        None if request.method != method => {
                            Some(Answer::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed"))
                        }
                        refusal => refusal.map(Answer::from),
                    };
                    let handle = handle.clone();
                    async move {
                        match refusal {
                            Some(refusal) => refusal,
                            None => handle.answer(route == Route::Rotate).await,
                        }
                    }
                })
            },
        )
    }

    async fn answer(&self, rotates: bool) -> Answer {
        if rotates && let Err(why) = self.rotate().await {
            return Answer::error(StatusCode::CONFLICT, &why);
        }
        let mut response = Response::new(bytes::Bytes::from(json!(self.report()).to_string()));
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        response.into()
    }
}
