//! Prints results to standard output in the formats of `--write-out`.

use snapshots::Failure;
use telemetry::log::size;

use crate::status::Status;

/// An output format of `--write-out`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Values, separated by commas.
    Simple,
    /// One JSON object.
    Json,
    /// A line for each field.
    Fields,
    /// A table with borders.
    Table,
    /// Accepted, but no command has it.
    Protobuf,
}

impl Format {
    /// Finds a format by name.
    ///
    /// # Errors
    /// With etcdutl's message and exit code.
    pub fn from_name(name: &str) -> Result<Format, Failure> {
        Ok(match name {
            "simple" => Format::Simple,
            "json" => Format::Json,
            "fields" => Format::Fields,
            "table" => Format::Table,
            "protobuf" => Format::Protobuf,
            _ => return Err(Failure::bad_feature("unsupported output format")),
        })
    }
}

/// Formats the result of `snapshot status`.
pub(crate) fn status(format: Format, status: &Status) -> Result<String, Failure> {
    let Status { hash, revision, total_key, total_size, version } = status;
    let row = [
        format!("{hash:x}"),
        revision.to_string(),
        total_key.to_string(),
        size(*total_size),
        version.clone(),
    ];
    Ok(match format {
        Format::Simple => format!("{}\n", row.join(", ")),
        Format::Table => table(&["hash", "revision", "total keys", "total size", "version"], &[row.to_vec()]),
        Format::Fields => format!(
            "\"Hash\" : {hash}\n\"Revision\" : {revision}\n\"Keys\" : {total_key}\n\"Size\" : {total_size}\n\"Version\" : {version}\n"
        ),
        Format::Json => {
            let version = serde_json::Value::from(version.as_str());
            format!(
                "{{\"hash\":{hash},\"revision\":{revision},\"totalKey\":{total_key},\"totalSize\":{total_size},\"version\":{version}}}\n"
            )
        }
        Format::Protobuf => return Err(no_protobuf()),
    })
}

/// The error of commands that have no output in protobuf.
pub fn no_protobuf() -> Failure {
    Failure::bad_feature("protobuf not supported as output format")
}

/// Formats a table with thin borders, a centred heading in capitals, and cells aligned to the right.
pub fn table(headline: &[&str], rows: &[Vec<String>]) -> String {
    let width = |text: &str| text.chars().count();
    let widths: Vec<usize> = headline
        .iter()
        .enumerate()
        .map(|(column, name)| rows.iter().map(|row| width(&row[column])).fold(width(name), usize::max))
        .collect();
    let rule = |left: &str, middle: &str, right: &str| {
        let parts: Vec<String> = widths.iter().map(|width| "─".repeat(width + 2)).collect();
        format!("{left}{}{right}\n", parts.join(middle))
    };
    let mut text = rule("┌", "┬", "┐");
    for (name, column) in headline.iter().zip(&widths) {
        let room = column - width(name);
        let left = room / 2;
        let right = room - room / 2;
        text.push_str(&format!("│ {}{}{} ", " ".repeat(left), name.to_uppercase(), " ".repeat(right)));
    }
    text.push_str("│\n");
    text.push_str(&rule("├", "┼", "┤"));
    for row in rows {
        for (cell, column) in row.iter().zip(&widths) {
            text.push_str(&format!("│ {cell:>column$} "));
        }
        text.push_str("│\n");
    }
    text.push_str(&rule("└", "┴", "┘"));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Status {
        Status {
            hash: 0x2cde_f370,
            revision: 62,
            total_key: 59,
            total_size: 40960,
            version: "3.7.0".to_owned(),
        }
    }

    /// The texts were recorded from etcdutl 3.7.1.
    #[test]
    fn status_is_etcdutls() {
        let of = |format| status(format, &sample()).unwrap();
        assert_eq!(of(Format::Simple), "2cdef370, 62, 59, 41 kB, 3.7.0\n");
        assert_eq!(
            of(Format::Json),
            "{\"hash\":752808816,\"revision\":62,\"totalKey\":59,\"totalSize\":40960,\"version\":\"3.7.0\"}\n"
        );
        assert_eq!(
            of(Format::Fields),
            "\"Hash\" : 752808816\n\"Revision\" : 62\n\"Keys\" : 59\n\"Size\" : 40960\n\"Version\" : 3.7.0\n"
        );
        assert_eq!(
            of(Format::Table),
            "┌──────────┬──────────┬────────────┬────────────┬─────────┐\n\
             │   HASH   │ REVISION │ TOTAL KEYS │ TOTAL SIZE │ VERSION │\n\
             ├──────────┼──────────┼────────────┼────────────┼─────────┤\n\
             │ 2cdef370 │       62 │         59 │      41 kB │   3.7.0 │\n\
             └──────────┴──────────┴────────────┴────────────┴─────────┘\n"
        );
        assert_eq!(status(Format::Protobuf, &sample()).unwrap_err().code, snapshots::Code::BadFeature);
    }
}
