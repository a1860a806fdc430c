//! The encodings of objects, and their media types.

pub const JSON: &str = "application/json";
pub const YAML: &str = "application/yaml";
pub const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";

/// The encoding of an object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Media {
    #[default]
    Json,
    Yaml,
    Protobuf,
}

impl Media {
    pub fn name(self) -> &'static str {
        match self {
            Media::Json => JSON,
            Media::Yaml => YAML,
            Media::Protobuf => PROTOBUF,
        }
    }

    pub fn named(name: &str) -> Option<Media> {
        Some(match name {
            JSON | "application/*" | "*/*" | "" => Media::Json,
            YAML | "text/yaml" | "application/x-yaml" => Media::Yaml,
            PROTOBUF => Media::Protobuf,
            _ => return None,
        })
    }
}
