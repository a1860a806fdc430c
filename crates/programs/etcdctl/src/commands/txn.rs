//! `txn`: reads comparisons and operations from standard input.

use std::{
    collections::VecDeque,
    io::{BufRead, BufReader, IsTerminal},
};

use cmdline::{Advice, Command, Outcome, Program, words::from_bytes};
use golang::{quote, quote_bytes};
use proto::etcdserverpb::{self as pb, compare, request_op::Request};
use usertext::encoding;

use super::{delete, get, put};
use crate::{
    commands::tree::{DEL, GET, PUT},
    context::{Context, Run},
    fail::{Done, Failed, INVALID_INPUT},
    flag,
    output::{eprint_text, say},
    text::{closes, open_quote, parse_int, unquote, words},
};

pub(crate) async fn run(mut context: Context) -> Done {
    context.none("txn command does not accept argument")?;
    let interactive = context.flags.get(flag::INTERACTIVE);
    let (client, printer) = context.connect_patiently().await?;
    let prompt = |text: &str| if interactive { say(text) } else { Ok(()) };
    let mut request = pb::TxnRequest::default();
    prompt("compares:\n")?;
    let stdin = std::io::stdin().lock();
    // The search for a byte-order mark would hold back an empty first line.
    let input: Box<dyn BufRead> = if stdin.is_terminal() {
        Box::new(stdin)
    } else {
        Box::new(BufReader::new(encoding::utf8_input(stdin)))
    };
    let mut input = Lines { input, ahead: VecDeque::new(), interactive };
    while let Some(line) = input.next()? {
        request.compare.push(parse_compare(&line).map_err(invalid)?);
    }
    prompt("success requests (get, put, del):\n")?;
    while let Some(line) = input.next()? {
        request.success.push(parse_operation(&line).await?);
    }
    prompt("failure requests (get, put, del):\n")?;
    while let Some(line) = input.next()? {
        request.failure.push(parse_operation(&line).await?);
    }
    printer.txn(&client.txn(request).await?)
}

fn invalid(text: String) -> Failed {
    Failed::new(INVALID_INPUT, text)
}

/// The input of a transaction, line by line.
struct Lines {
    input: Box<dyn BufRead>,
    /// Lines that were already read to find the end of a quoted value.
    ahead: VecDeque<Result<String, Failed>>,
    /// Whether a user is typing the lines. Each line is then processed before the next one is read.
    interactive: bool,
}

impl Lines {
    /// Returns the next line of a block, or `None` for the empty line that ends it. A quoted value may span
    /// several lines, which are returned as one.
    fn next(&mut self) -> Result<Option<String>, Failed> {
        let mut line = self.ahead.pop_front().unwrap_or_else(|| self.read())?;
        while let Some(quote) = open_quote(&line).filter(|_| !self.interactive) {
            let Some(count) = self.lines_to(quote) else { break };
            for more in self.ahead.drain(..count) {
                line.push_str(&more?);
            }
        }
        let line = line.trim();
        Ok(if line.is_empty() { None } else { Some(line.to_owned()) })
    }

    /// The number of lines up to and including the line that closes `quote`. `None` if no line closes it.
    fn lines_to(&mut self, quote: char) -> Option<usize> {
        for at in 0.. {
            if at == self.ahead.len() {
                let line = self.read();
                self.ahead.push_back(line);
            }
            match &self.ahead[at] {
                Ok(line) if closes(line, quote) => return Some(at + 1),
                Ok(_) => {}
                Err(_) => return None,
            }
        }
        None
    }

    fn read(&mut self) -> Result<String, Failed> {
        let mut line = Vec::new();
        match self.input.read_until(b'\n', &mut line) {
            Ok(_) if line.ends_with(b"\n") => Ok(from_bytes(&line)),
            Ok(_) => Err(invalid("EOF".to_owned())),
            Err(error) => Err(invalid(error.to_string())),
        }
    }
}

/// The commands allowed in the second and third block.
static OPERATIONS: Program<Run> = Program {
    root: &Command { commands: &[&PUT, &GET, &DEL], ..Command::NEW },
    groups: &[],
    prefixes: true,
    after_help: "",
};

async fn parse_operation(line: &str) -> Result<pb::RequestOp, Failed> {
    let words = words(line).map_err(invalid)?;
    if words.len() < 2 {
        return Err(invalid(format!("invalid txn compare request: {line}")));
    }
    let call = match OPERATIONS.parse(&words) {
        Outcome::Run(call) => call,
        Outcome::Failed(failure) => {
            if let Advice::Usage(usage) = &failure.advice {
                eprint_text(usage);
            }
            return Err(invalid(format!("invalid txn request: {line}")));
        }
        Outcome::Print { .. } => return Err(invalid(format!("invalid txn request: {line}"))),
    };
    let request = match call.command.name {
        // The rest of the input belongs to the transaction, so `put` cannot read its value from there.
        "put" => Request::RequestPut(put::request(&call.flags, &call.args, || None)?),
        "get" => Request::RequestRange(get::request(&call.flags, &call.args)?),
        _ => Request::RequestDeleteRange(delete::request(&call.flags, &call.args).await?),
    };
    Ok(pb::RequestOp { request: Some(request) })
}

/// Reads `TARGET("KEY") OPERATOR "OPERAND"`.
fn parse_compare(line: &str) -> Result<pb::Compare, String> {
    let Some((target, rest)) = line.split_once('(') else {
        return Err(format!("malformed comparison: {line}"));
    };
    let parts = Parts::read(rest);
    let Parts { key: Some(key), operator: Some(operator), operand: Some(operand) } = parts else {
        let key = parts.key.unwrap_or_default();
        let operand = parts.operand.unwrap_or_default();
        return Err(format!(
            "malformed comparison: {line}; got {target}({}) {} {}",
            quote_bytes(&key),
            parts.operator.unwrap_or_default(),
            quote_bytes(&operand)
        ));
    };
    let number = |radix| {
        let text = std::str::from_utf8(&operand).unwrap_or_default();
        parse_int(text, radix).map_err(|_| format!("invalid txn compare request: {line}"))
    };
    let (target, union) = match target {
        "ver" | "version" => (compare::CompareTarget::Version, compare::TargetUnion::Version(number(10)?)),
        "c" | "create" => (compare::CompareTarget::Create, compare::TargetUnion::CreateRevision(number(10)?)),
        "m" | "mod" => (compare::CompareTarget::Mod, compare::TargetUnion::ModRevision(number(10)?)),
        "val" | "value" => {
            (compare::CompareTarget::Value, compare::TargetUnion::Value(operand.clone().into()))
        }
        "lease" => (compare::CompareTarget::Lease, compare::TargetUnion::Lease(number(16)?)),
        other => return Err(format!("malformed comparison: {line} (unknown target {other})")),
    };
    let result = match operator.as_str() {
        "=" => compare::CompareResult::Equal,
        "!=" => compare::CompareResult::NotEqual,
        ">" => compare::CompareResult::Greater,
        "<" => compare::CompareResult::Less,
        other => return Err(format!("malformed comparison: {line} (unknown operator {})", quote(other))),
    };
    Ok(pb::Compare {
        result: result.into(),
        target: target.into(),
        key: key.into(),
        target_union: Some(union),
        ..Default::default()
    })
}

/// The parts of a comparison. Parsing stops at the first error, and the remaining parts are `None`.
#[derive(Default)]
struct Parts {
    key: Option<Vec<u8>>,
    operator: Option<String>,
    operand: Option<Vec<u8>>,
}

impl Parts {
    fn read(text: &str) -> Parts {
        let mut parts = Parts::default();
        let Some((key, rest)) = unquote(text.trim_start()) else { return parts };
        parts.key = Some(key);
        let Some(rest) = rest.strip_prefix(')') else { return parts };
        let rest = rest.trim_start();
        let (operator, rest) = rest.split_at(rest.find(char::is_whitespace).unwrap_or(rest.len()));
        if operator.is_empty() {
            return parts;
        }
        parts.operator = Some(operator.to_owned());
        parts.operand = unquote(rest.trim_start()).map(|(operand, _)| operand);
        parts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compares_are_read() {
        let compare = parse_compare(r#"mod("k\x31") > "7""#).unwrap();
        assert_eq!((&compare.key[..], compare.target, compare.result), (&b"k1"[..], 2, 1));
        assert_eq!(compare.target_union, Some(compare::TargetUnion::ModRevision(7)));
        let compare = parse_compare(r#"value("k") != "a b" and more"#).unwrap();
        assert_eq!(compare.target_union, Some(compare::TargetUnion::Value("a b".into())));
        let compare = parse_compare(r#"lease("k") = "1f""#).unwrap();
        assert_eq!(compare.target_union, Some(compare::TargetUnion::Lease(31)));
    }

    #[test]
    fn a_value_may_have_several_lines() {
        let lines = |text: &'static str| {
            let mut lines =
                Lines { input: Box::new(text.as_bytes()), ahead: VecDeque::new(), interactive: false };
            std::iter::from_fn(move || lines.next().ok()).collect::<Vec<_>>()
        };
        let some = |text: &str| Some(text.to_owned());
        assert_eq!(
            lines("put k \"one\n\ntwo\" \nput l 1\r\n\n"),
            [some("put k \"one\n\ntwo\""), some("put l 1"), None]
        );
        assert_eq!(words("put k \"one\ntwo\"").unwrap(), ["put", "k", "one\ntwo"]);
        // A backslash at the end of a line does not make the value swallow the operations that follow.
        let script = "put k \"one \\\ntwo\"\nput l 1\n\n";
        assert_eq!(lines(script), [some("put k \"one \\\ntwo\""), some("put l 1"), None]);
        assert!(words("put k \"one \\\ntwo\"").unwrap_err().contains("doubled"));
        assert_eq!(words("put k \"one \\\\\ntwo\"").unwrap(), ["put", "k", "one \\\ntwo"]);
        // An unterminated quote is ignored, as in etcdctl.
        assert_eq!(lines("put k \"one\nput l it\'s\n\n"), [some("put k \"one"), some("put l it\'s"), None]);
    }

    #[test]
    fn invalid_compares_are_reported() {
        for (line, error) in [
            ("nonsense", "malformed comparison: nonsense"),
            ("mod(k) > \"1\"", "malformed comparison: mod(k) > \"1\"; got mod(\"\")  \"\""),
            ("mod(\"k\") >", "malformed comparison: mod(\"k\") >; got mod(\"k\") > \"\""),
            ("mod(\"k\") > \"x\"", "invalid txn compare request: mod(\"k\") > \"x\""),
            ("size(\"k\") > \"1\"", "malformed comparison: size(\"k\") > \"1\" (unknown target size)"),
        ] {
            assert_eq!(parse_compare(line).unwrap_err(), error, "{line}");
        }
        assert!(parse_compare("mod(\"k\") >= \"1\"").unwrap_err().contains("unknown operator \">=\""));
    }
}
