use std::collections::BTreeMap;

use serve::Fate;

use super::{Code, Reason, Status};

/// For each row that can end a call: symbol → (gRPC code, text).
fn contract() -> BTreeMap<String, (String, String)> {
    let text = include_str!("../../../../../contract/errors.tsv");
    text.lines()
        .skip(1)
        .map(|line| line.split('\t').collect::<Vec<_>>())
        .filter(|columns| columns[6] == "grpc")
        .map(|columns| (columns[0].to_owned(), (columns[3].to_owned(), columns[4].to_owned())))
        .collect()
}

#[test]
fn error_texts_match_the_contract() {
    let mut rows = contract();
    for (symbol, status) in [
        ("grpc recv limit", Status::message_too_large(11, 10)),
        ("unknown service", Status::unknown_service("NAME")),
        ("unknown method", Status::unknown_method("NAME", "NAME")),
    ] {
        let (code, text) = rows.remove(symbol).unwrap();
        assert_eq!(status.code.name(), code, "{symbol}");
        let text = text.replace("(N vs. M)", "(11 vs. 10)");
        assert_eq!(status.message, text, "{symbol}");
    }
    for (symbol, reason) in Reason::TABLE {
        let status = reason.status();
        let expected = rows.remove(*symbol).unwrap_or_else(|| panic!("{symbol} is not in the contract"));
        assert_eq!((status.code.name().to_owned(), status.message.to_string()), expected, "{symbol}");
        assert_eq!(reason.to_string(), status.message);
    }
    assert!(rows.is_empty(), "missing: {:?}", rows.keys());
}

#[test]
fn codes_are_numbered() {
    for (number, code) in Code::ALL.into_iter().enumerate() {
        assert_eq!(code as usize, number);
        assert_eq!(code.digits(), number.to_string());
    }
}

#[test]
fn unnamed_reasons_are_unknown() {
    let status = Reason::Other("storage: page 7".into()).status();
    assert_eq!(status, Status::new(Code::Unknown, "storage: page 7"));
}

#[test]
fn no_error_of_a_write_that_may_take_effect_says_otherwise() {
    use node::Error;
    for error in [
        Error::AppliedButSortTooLarge,
        Error::AppliedButRowsGone,
        Error::LeaderChanged,
        Error::Timeout,
        Error::TimeoutLeaderFailure,
        Error::TimeoutConnectionLost,
        Error::TimeoutWaitApplied,
        Error::TimeoutLeaderTransfer,
        Error::Stopped,
        Error::Storage("page 7".into()),
    ] {
        assert!(!error.has_no_effect(), "{error}");
        let reason = Reason::from(error);
        for status in [reason.status(), reason.through_client().status()] {
            assert_eq!(status.fate(), Fate::Unknown, "{status:?}");
        }
    }
    for error in [Error::TooManyRequests, Error::ProposalDropped, Error::NoLeader] {
        assert_eq!(Reason::from(error).status().fate(), Fate::NotExecuted);
    }
    for error in [Error::SortTooLarge, Error::KeptValuesTooLarge { bytes_max: 1 }, Error::InvalidToken] {
        assert_eq!(Reason::from(error).status().fate(), Fate::Rejected);
    }
}

#[test]
fn the_manual_lists_the_fates_of_the_contract() {
    let contract = include_str!("../../../../../contract/fates.tsv");
    let mut listed = Vec::new();
    for row in contract.lines().skip(1) {
        let [kind, value, fate] = row.split('\t').collect::<Vec<_>>()[..] else { panic!("{row}") };
        let shown = if kind == "code" { Code::ALL[value.parse::<usize>().unwrap()].name() } else { value };
        listed.push((fate, shown));
    }
    let mut shown = Vec::new();
    for line in include_str!("../../../../../docs/clients.md").lines() {
        if let ["", fate @ (" not executed " | " unknown " | " rejected "), errors, _, ""] =
            line.split('|').collect::<Vec<_>>()[..]
        {
            shown.extend(errors.split('`').skip(1).step_by(2).map(|error| (fate.trim(), error)));
        }
    }
    assert_eq!(shown, listed);
}
