//! Finds the method for a path (contract/grpc.tsv).

use http::StatusCode;
use routes::Route;

use crate::{
    errors::{Code, Status},
    method::Method,
};

/// The prefix of the gateway's paths. The second prefix is used by versions before 3.4.
const PREFIX: &str = Route::Gateway.path();
const PREFIX_BETA: &str = Route::GatewayBeta.path();

/// All paths, without the prefix.
fn routes() -> impl Iterator<Item = (&'static str, Method)> {
    Method::ALL.iter().flat_map(|method| method.routes().iter().map(|route| (*route, *method)))
}

/// A path of a method, if there is one.
#[cfg(test)]
pub(crate) fn route_of(method: Method) -> Option<String> {
    let found = method.routes().first();
    found.map(|route| format!("{PREFIX}{route}"))
}

/// The method of a request.
///
/// # Errors
/// Returns the gRPC status and the HTTP status for an unknown path.
pub(super) fn method_of(verb: &http::Method, path: &str) -> Result<Method, (StatusCode, Status)> {
    let rest = path.strip_prefix(PREFIX).or_else(|| path.strip_prefix(PREFIX_BETA));
    let found = rest.and_then(|rest| routes().find(|(route, _)| *route == rest));
    match found {
        None => Err((StatusCode::NOT_FOUND, Status::new(Code::NotFound, "Not Found"))),
        Some((_, method)) if verb == http::Method::POST => Ok(method),
        Some(_) => {
            let status = Status::new(Code::Unimplemented, "Method Not Allowed");
            Err((StatusCode::NOT_IMPLEMENTED, status))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_match_the_contract() {
        let contract = include_str!("../../../../../contract/grpc.tsv");
        let mut rows = Vec::new();
        for line in contract.lines().skip(1) {
            let columns: Vec<&str> = line.split('\t').collect();
            for route in columns[5].split("; ").filter(|route| *route != "-") {
                rows.push((route.to_owned(), columns[0].to_owned(), columns[1].to_owned()));
            }
        }
        let ours = routes().map(|(route, method)| {
            (format!("POST {PREFIX}{route}"), method.service().to_owned(), method.name().to_owned())
        });
        let mut ours: Vec<_> = ours.collect();
        rows.sort();
        ours.sort();
        assert_eq!(ours, rows);
        for (route, method) in routes() {
            for prefix in [PREFIX, PREFIX_BETA] {
                let path = format!("{prefix}{route}");
                assert!(is_ours(&path));
                assert_eq!(method_of(&http::Method::POST, &path), Ok(method));
                let (http, _) = method_of(&http::Method::GET, &path).unwrap_err();
                assert_eq!(http, StatusCode::NOT_IMPLEMENTED);
            }
            let path = format!("/{}/{}", method.service(), method.name());
            assert!(proto::json::method(&path).is_some(), "{path}");
        }
    }

    fn is_ours(path: &str) -> bool {
        let route = Route::find(::routes::Program::Member, ::routes::Port::Client, path);
        matches!(route, Some(Route::Gateway | Route::GatewayBeta))
    }

    #[test]
    fn other_paths_do_not_exist() {
        for path in ["/v3/", "/v3/kv", "/v3/kv/range/", "/v3/kv/Range", "/v3/kv/rangestream"] {
            let (http, status) = method_of(&http::Method::POST, path).unwrap_err();
            assert_eq!((http, status.code), (StatusCode::NOT_FOUND, Code::NotFound), "{path}");
        }
        assert!(!is_ours("/v3") && !is_ours("/v3alpha/kv/range") && !is_ours("/version"));
    }
}
