//! Refuses tokens that are costly to parse. The parts of a JWT are decoded before its signature is checked.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use kube_model::{footprint, json::Shape};

/// A token up to this length takes little memory, whatever it contains.
const UNCHECKED_BYTES_MAX: usize = 4 << 10;
/// How much larger than the token its decoded claims may be. A long list of short group names stays below this.
const GROWTH_MAX: usize = 20;

pub(super) fn is_too_costly(token: &str) -> bool {
    if token.len() <= UNCHECKED_BYTES_MAX {
        return false;
    }
    let parts = token.split('.').take(2).filter_map(|part| URL_SAFE_NO_PAD.decode(part).ok());
    // Other kinds of tokens can be base64 as well.
    let objects = parts.filter(|part| matches!(part.trim_ascii_start(), [b'{' | b'[', ..]));
    objects.map(|json| footprint::of_json(&json, Shape::Any)).sum::<usize>()
        > GROWTH_MAX * token.len() + (256 << 10)
}

#[cfg(test)]
mod tests {
    use kube_json::{Value, json};

    use super::*;

    #[test]
    fn many_groups_are_accepted_and_many_objects_are_not() {
        let token = |element: Value| {
            format!(
                "e30.{}.c2ln",
                URL_SAFE_NO_PAD.encode(json!({"groups": vec![element; 50_000]}).to_string())
            )
        };
        assert!(!is_too_costly(&token(json!("dev"))));
        assert!(is_too_costly(&token(json!({"": 0}))));
    }
}
