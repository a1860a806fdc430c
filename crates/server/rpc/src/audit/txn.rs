//! Shows a decoded transaction as JSON, so that no part of it can push its writes out of the line.
//!
//! The comparisons have their own share of the line, and so have the deletions, the puts and the reads of each branch.
//! Writes that do not fit are summed up as the range of keys that contains them all.

use proto::etcdserverpb::{Compare, RequestOp, TxnRequest, request_op::Request};

use super::{AuditLog, request::clip};

/// The share of a branch's deletions, and that of its puts, in bytes. The element that uses up a share is still shown.
const WRITES_BYTES: usize = 2 << 10;
/// The share of a branch's reads, and that of all comparisons.
const READS_BYTES: usize = 1 << 10;
/// Transactions that are nested more deeply are shown as part of their ancestor at this level, because JSON parsers
/// limit the depth of documents.
const DEPTH_MAX: usize = 4;
/// The text around a nested transaction, which is charged to each element in it.
const LEVEL_BYTES: usize = 32;
/// The range end that includes all higher keys.
const NO_END: &[u8] = &[0];

impl AuditLog {
    pub(super) fn show_txn(&self, txn: &TxnRequest, out: &mut Vec<u8>) {
        let mut writer =
            Writer { log: self, compares_left: READS_BYTES, branch: Shares::FULL, omitted: None };
        let mut object = writer.txn(txn, 0);
        if let Some(omitted) = writer.omitted {
            let mut text = format!("{{\"count\":{},\"from\":", omitted.count).into_bytes();
            self.show_key(clip(omitted.from), &mut text);
            text.extend_from_slice(b",\"to\":");
            self.show_key(if omitted.is_endless { NO_END } else { clip(omitted.to) }, &mut text);
            text.push(b'}');
            object.add("omitted_writes", &text);
        }
        out.append(&mut object.finish());
    }
}

/// The bytes that are left for the operations of a branch, including those of nested transactions.
struct Shares {
    deletions: usize,
    puts: usize,
    reads: usize,
}

impl Shares {
    const FULL: Shares = Shares { deletions: WRITES_BYTES, puts: WRITES_BYTES, reads: READS_BYTES };
}

/// Writes that are not shown.
struct Omitted<'a> {
    count: usize,
    /// The lowest key.
    from: &'a [u8],
    /// The highest key or range end.
    to: &'a [u8],
    /// Whether a deletion has no upper end.
    is_endless: bool,
}

struct Writer<'a> {
    log: &'a AuditLog,
    compares_left: usize,
    branch: Shares,
    omitted: Option<Omitted<'a>>,
}

impl<'a> Writer<'a> {
    fn txn(&mut self, txn: &'a TxnRequest, depth: usize) -> Object {
        let mut object = Object::default();
        let mut compares = List::default();
        for compare in &txn.compare {
            self.compare(compare, depth, &mut compares);
        }
        object.add_list("compare", compares);
        for (name, operations) in [("success", &txn.success), ("failure", &txn.failure)] {
            if depth == 0 {
                self.branch = Shares::FULL;
            }
            let mut list = List::default();
            self.operations(operations, depth, &mut list);
            object.add_list(name, list);
        }
        object
    }

    fn compare(&mut self, compare: &Compare, depth: usize, list: &mut List) {
        list.push_within(&mut self.compares_left, depth, |out| self.log.show_message(compare, out));
    }

    fn operations(&mut self, operations: &'a [RequestOp], depth: usize, list: &mut List) {
        for operation in operations {
            let log = self.log;
            let show = |out: &mut Vec<u8>| log.show_message(operation, out);
            match &operation.request {
                Some(Request::RequestTxn(inner)) => self.nested(inner, depth, list),
                Some(Request::RequestDeleteRange(deletion)) => {
                    if !list.push_within(&mut self.branch.deletions, depth, show) {
                        self.omit(&deletion.key, &deletion.range_end);
                    }
                }
                Some(Request::RequestPut(put)) => {
                    if !list.push_within(&mut self.branch.puts, depth, show) {
                        self.omit(&put.key, &[]);
                    }
                }
                Some(Request::RequestRange(_)) | None => {
                    list.push_within(&mut self.branch.reads, depth, show);
                }
            }
        }
    }

    fn nested(&mut self, txn: &'a TxnRequest, depth: usize, list: &mut List) {
        if depth == DEPTH_MAX {
            list.is_cut = true;
            self.operations(&txn.success, depth, list);
            self.operations(&txn.failure, depth, list);
            return;
        }
        let object = self.txn(txn, depth + 1);
        list.is_cut |= object.is_cut;
        let is_empty = object.fields.is_empty();
        let show = |out: &mut Vec<u8>| {
            out.extend_from_slice(b"{\"request_txn\":");
            out.append(&mut object.finish());
            out.push(b'}');
        };
        if is_empty {
            list.push_within(&mut self.branch.reads, depth, show);
        } else {
            list.push(show);
        }
    }

    fn omit(&mut self, key: &'a [u8], range_end: &'a [u8]) {
        let omitted = self.omitted.get_or_insert(Omitted { count: 0, from: key, to: key, is_endless: false });
        omitted.count += 1;
        omitted.from = omitted.from.min(key);
        omitted.to = omitted.to.max(key).max(range_end);
        omitted.is_endless |= range_end == NO_END;
    }
}

/// The elements of a JSON array, without its brackets.
#[derive(Default)]
struct List {
    elements: Vec<u8>,
    is_cut: bool,
}

impl List {
    fn push(&mut self, show: impl FnOnce(&mut Vec<u8>)) {
        if !self.elements.is_empty() {
            self.elements.push(b',');
        }
        show(&mut self.elements);
    }

    /// Adds an element and charges it to `share`. Returns `false` if the share was used up before.
    fn push_within(&mut self, share: &mut usize, depth: usize, show: impl FnOnce(&mut Vec<u8>)) -> bool {
        if *share == 0 {
            self.is_cut = true;
            return false;
        }
        let before = self.elements.len();
        self.push(show);
        *share = share.saturating_sub(self.elements.len() - before + depth * LEVEL_BYTES);
        true
    }
}

/// The fields of a JSON object, without its braces.
#[derive(Default)]
struct Object {
    fields: Vec<u8>,
    is_cut: bool,
}

impl Object {
    fn add(&mut self, name: &str, value: &[u8]) {
        let separator = if self.fields.is_empty() { "" } else { "," };
        self.fields.extend_from_slice(format!("{separator}\"{name}\":").as_bytes());
        self.fields.extend_from_slice(value);
    }

    fn add_list(&mut self, name: &str, list: List) {
        self.is_cut |= list.is_cut;
        if !list.elements.is_empty() {
            self.add(name, &[b"[", &list.elements[..], b"]"].concat());
        }
    }

    fn finish(mut self) -> Vec<u8> {
        if self.is_cut {
            self.add("cut", b"true");
        }
        [b"{", &self.fields[..], b"}"].concat()
    }
}
