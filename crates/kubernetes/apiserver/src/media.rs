//! Content negotiation: the form of requests and responses, from `Accept` and `Content-Type`.

use golang::quote;
use http::{HeaderMap, header};

use kube_model::{
    query::Query,
    status::{Result, Status},
};

pub(crate) use kube_model::codec::{JSON, Media, PROTOBUF, YAML};

const ALL: [&str; 3] = [JSON, YAML, PROTOBUF];

/// The encoding of the request body.
///
/// # Errors
/// `UnsupportedMediaType` when the content type is not supported.
pub(crate) fn of_body(headers: &HeaderMap) -> Result<Media> {
    let text = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let name = text.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    Media::named(&name).filter(|_| !name.contains('*')).ok_or_else(|| Status::unsupported_media(&ALL))
}

/// The form in which objects are shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum View {
    #[default]
    Whole,
    /// A `Table`, as `kubectl get` prints it.
    Table,
    /// Only the metadata, of one object or of a list.
    Metadata,
    /// All groups, versions and resources in one document.
    Discovery,
}

/// A form that the client accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Form {
    pub(crate) media: Media,
    pub(crate) view: View,
    /// Whether the output is indented.
    pub(crate) pretty: bool,
    /// Whether a table or metadata is in `meta.k8s.io/v1beta1`.
    pub(crate) is_beta: bool,
    pub(crate) include: Include,
}

/// What a row of a table contains of its object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Include {
    None,
    #[default]
    Metadata,
    Object,
}

pub(crate) fn agent(headers: &HeaderMap) -> &str {
    headers.get(header::USER_AGENT).and_then(|value| value.to_str().ok()).unwrap_or("unknown")
}

/// The forms in which a response can be sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Offer {
    pub(crate) protobuf: bool,
    pub(crate) views: &'static [View],
}

impl Offer {
    /// The forms of objects.
    pub(crate) fn objects(protobuf: bool) -> Offer {
        Offer { protobuf, views: &[View::Whole, View::Table, View::Metadata] }
    }

    pub(crate) const PLAIN: Offer = Offer { protobuf: false, views: &[View::Whole] };

    fn has(self, form: Form) -> bool {
        let protobuf = match form.view {
            // Tables cannot be encoded in protobuf. Metadata can, for every kind.
            View::Table | View::Discovery => false,
            View::Metadata => true,
            View::Whole => self.protobuf,
        };
        self.views.contains(&form.view) && (protobuf || form.media != Media::Protobuf)
    }
}

/// Chooses the first form in `Accept` that the server can send. Clients list forms in order of preference.
///
/// # Errors
/// `NotAcceptable` when there is no such form.
pub(crate) fn negotiate(headers: &HeaderMap, query: &Query, offer: Offer) -> Result<Form> {
    // Interactive tools get indented JSON.
    let is_for_people = || ["curl/", "Wget/", "Mozilla/"].iter().any(|tool| agent(headers).starts_with(tool));
    let pretty = if query.has("pretty") { query.flag("pretty") } else { is_for_people() };
    let texts = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let ranges: Vec<&str> =
        texts.flat_map(|text| text.split(',')).map(str::trim).filter(|range| !range.is_empty()).collect();
    if ranges.is_empty() {
        return Ok(Form { pretty, ..Form::default() });
    }
    let form = ranges.into_iter().filter_map(form_of).find(|form| offer.has(*form));
    let form = form.ok_or_else(|| Status::not_acceptable(if offer.protobuf { &ALL } else { &ALL[..2] }))?;
    let include = match query.get("includeObject").filter(|_| form.view == View::Table) {
        None | Some("Metadata") => Include::Metadata,
        Some("None") => Include::None,
        Some("Object") => Include::Object,
        Some(other) => {
            return Err(Status::bad_request(format!(
                "Unable to convert to Table as requested: includeObject: Invalid value: {}: must be 'Metadata', 'Object', 'None', or empty",
                quote(other)
            )));
        }
    };
    Ok(Form { pretty, include, ..form })
}

fn form_of(range: &str) -> Option<Form> {
    let mut parts = range.split(';').map(str::trim);
    let media = Media::named(&parts.next()?.to_ascii_lowercase())?;
    let mut parameters = [("as", ""), ("g", ""), ("v", "")];
    for (name, value) in parts.filter_map(|part| part.split_once('=')) {
        if let Some(parameter) = parameters.iter_mut().find(|(known, _)| *known == name) {
            parameter.1 = value;
        }
    }
    let [(_, wanted), (_, group), (_, version)] = parameters;
    let view = match (wanted, group, version) {
        ("", ..) => View::Whole,
        ("Table", "meta.k8s.io", "v1" | "v1beta1") => View::Table,
        ("PartialObjectMetadata" | "PartialObjectMetadataList", "meta.k8s.io", "v1" | "v1beta1") => {
            View::Metadata
        }
        ("APIGroupDiscoveryList", "apidiscovery.k8s.io", "v2") => View::Discovery,
        _ => return None,
    };
    Some(Form { media, view, is_beta: version == "v1beta1", ..Form::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(accept: &str, protobuf: bool) -> Option<(Media, View)> {
        let mut headers = HeaderMap::new();
        headers.insert(header::ACCEPT, accept.parse().unwrap());
        negotiate(&headers, &Query::default(), Offer::objects(protobuf))
            .ok()
            .map(|form| (form.media, form.view))
    }

    #[test]
    fn the_first_supported_media_type_is_used() {
        let kubectl = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json";
        assert_eq!(ask(kubectl, true), Some((Media::Json, View::Table)));
        let typed = "application/vnd.kubernetes.protobuf,application/json";
        assert_eq!(ask(typed, true), Some((Media::Protobuf, View::Whole)));
        assert_eq!(ask(typed, false), Some((Media::Json, View::Whole)));
        let metadata = "application/vnd.kubernetes.protobuf;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";
        assert_eq!(ask(metadata, false), Some((Media::Protobuf, View::Metadata)));
        assert_eq!(ask("text/html, */*", false), Some((Media::Json, View::Whole)));
        assert_eq!(ask("text/html", false), None);
        assert_eq!(ask("application/json;as=Other;g=x;v=v1", false), None);
    }
}
