//! Values as text, for `string()`, `format` and errors.

use base64::{Engine, engine::general_purpose::STANDARD};
use golang::quote;
use kube_model::clock::Moment;

use super::{
    meter::{Effort, Trouble},
    value::{Val, span_text},
};

/// Maximum length of a string that an expression can create, in bytes.
pub(super) const LENGTH_MAX: usize = 10 << 20;

/// Converts a value to text. Stops at the maximum string length, since a value can contain the same part many
/// times.
pub(super) fn shown(value: &Val<'_>, effort: &Effort) -> Result<String, Trouble> {
    let mut out = String::new();
    show(value, false, effort, &mut out).map(|()| out)
}

fn show(value: &Val<'_>, quoted: bool, effort: &Effort, out: &mut String) -> Result<(), Trouble> {
    if out.len() > LENGTH_MAX {
        return Ok(());
    }
    effort.charge(value.size())?;
    let text = match value {
        Val::Null => "null".to_owned(),
        Val::Bool(flag) => flag.to_string(),
        Val::Int(number) => number.to_string(),
        Val::Uint(number) => number.to_string(),
        Val::Double(number) if number.is_infinite() => {
            if *number > 0.0 { "Infinity" } else { "-Infinity" }.to_owned()
        }
        Val::Double(number) => number.to_string(),
        Val::Text(text) if quoted => quote(text),
        Val::Text(text) => text.to_string(),
        Val::Bytes(bytes) => STANDARD.encode(&**bytes),
        Val::List(list) => {
            out.push('[');
            for (at, item) in list.iter(effort).enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                show(&item, true, effort, out)?;
            }
            "]".to_owned()
        }
        Val::Map(map) => {
            out.push('{');
            let mut entries: Vec<_> = map.entries(effort).collect();
            entries.sort_by(|(a, _), (b, _)| a.as_text().cmp(&b.as_text()));
            for (at, (key, value)) in entries.into_iter().enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                show(&key, true, effort, out)?;
                out.push(':');
                show(&value, true, effort, out)?;
            }
            "}".to_owned()
        }
        Val::Time(time) => time_text(*time),
        Val::Duration(span) => span_text(*span),
        Val::Type(name) => (*name).to_owned(),
        Val::Optional(Some(value)) => {
            out.push_str("optional(");
            show(value, false, effort, out)?;
            ")".to_owned()
        }
        Val::Optional(None) => "optional.none()".to_owned(),
        Val::Quantity(amount) => amount.as_float().to_string(),
        Val::Address(address) => address.to_string(),
        Val::Network(address, length) => format!("{address}/{length}"),
        Val::Url(link) => link.text.clone(),
        Val::Format(format) => format.name.to_owned(),
        Val::Version(version) => version.text.clone(),
        Val::Authorizer(_) | Val::Decision(_) => value.kind().to_owned(),
    };
    out.push_str(&text);
    Ok(())
}

/// Formats a time, with fractions of a second if there are any.
fn time_text(time: Moment) -> String {
    let text = time.text();
    if time.nanos == 0 {
        return text;
    }
    let parts = format!("{:09}", time.nanos);
    format!("{}.{}Z", text.trim_end_matches('Z'), parts.trim_end_matches('0'))
}
