//! The header with which nearly all responses begin.

use crate::{ShortBytes, etcdserverpb::ResponseHeader};

/// Wire key of the field `header`, which has the same number in all responses.
const KEY: u8 = 0x0a;

impl ResponseHeader {
    /// Appends the header as the first field of a response. The header makes up most of a short response, and prost is
    /// much slower at encoding the header's large varints.
    pub fn push_field(&self, out: &mut Vec<u8>) {
        let mut field = ShortBytes::new([KEY, 0]);
        field.push_field(1, self.cluster_id);
        field.push_field(2, self.member_id);
        field.push_field(3, self.revision as u64);
        field.push_field(4, self.raft_term);
        // The length is at most 44, so it takes one byte.
        field[1] = (field.len() - 2) as u8;
        out.extend_from_slice(&field);
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::etcdserverpb::PutResponse;

    #[test]
    fn headers_equal_those_of_prost() {
        for (number, revision) in [(0, 0), (1, 0), (0, 300), (1 << 40, i64::MAX), (u64::MAX, -1)] {
            let header =
                ResponseHeader { cluster_id: number, member_id: number / 3, revision, raft_term: number / 2 };
            let mut field = b"before".to_vec();
            header.push_field(&mut field);
            let response = PutResponse { header: Some(header), prev_kv: None };
            assert_eq!(field[6..], response.encode_to_vec());
        }
    }
}
