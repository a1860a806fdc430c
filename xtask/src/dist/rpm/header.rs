//! The headers of an RPM: an index of tags in ascending order, followed by their values. Numbers are big-endian.

use std::collections::BTreeMap;

/// The tags of the main header. `rpm -v --querytags` prints their numbers.
#[derive(Clone, Copy)]
pub(super) enum Tag {
    Languages = 100,
    Name = 1000,
    Version = 1001,
    Release = 1002,
    Summary = 1004,
    Description = 1005,
    BuildTime = 1006,
    Size = 1009,
    License = 1014,
    Group = 1016,
    Os = 1021,
    Arch = 1022,
    Pre = 1023,
    Post = 1024,
    PreUn = 1025,
    PostUn = 1026,
    FileSizes = 1028,
    FileModes = 1030,
    FileSpecialDevices = 1033,
    FileTimes = 1034,
    FileDigests = 1035,
    FileLinks = 1036,
    FileFlags = 1037,
    FileUsers = 1039,
    FileGroups = 1040,
    SourceRpm = 1044,
    FileVerifyFlags = 1045,
    ProvideNames = 1047,
    RequireFlags = 1048,
    RequireNames = 1049,
    RequireVersions = 1050,
    PreInterpreter = 1085,
    PostInterpreter = 1086,
    PreUnInterpreter = 1087,
    PostUnInterpreter = 1088,
    ObsoleteNames = 1090,
    FileDevices = 1095,
    FileInodes = 1096,
    FileLanguages = 1097,
    ProvideFlags = 1112,
    ProvideVersions = 1113,
    ObsoleteFlags = 1114,
    ObsoleteVersions = 1115,
    DirIndexes = 1116,
    BaseNames = 1117,
    DirNames = 1118,
    PayloadFormat = 1124,
    PayloadCompressor = 1125,
    PayloadFlags = 1126,
    PostTrans = 1152,
    PostTransInterpreter = 1154,
    FileDigestAlgorithm = 5011,
    PayloadDigest = 5092,
    PayloadDigestAlgorithm = 5093,
}

#[derive(Clone, Copy)]
enum Kind {
    Shorts = 3,
    Numbers = 4,
    Text = 6,
    Bytes = 7,
    Texts = 8,
    /// One text for each of [`Tag::Languages`].
    Translated = 9,
}

/// The encoded values of each tag.
#[derive(Default)]
pub(super) struct Header(BTreeMap<i32, (Kind, Vec<Vec<u8>>)>);

impl Header {
    pub(super) fn text(&mut self, tag: Tag, text: &str) {
        self.set(tag as i32, Kind::Text, [terminated(text)]);
    }

    pub(super) fn translated(&mut self, tag: Tag, text: &str) {
        self.set(tag as i32, Kind::Translated, [terminated(text)]);
    }

    pub(super) fn texts(&mut self, tag: Tag, texts: impl IntoIterator<Item = impl AsRef<str>>) {
        self.set(tag as i32, Kind::Texts, texts.into_iter().map(|text| terminated(text.as_ref())));
    }

    pub(super) fn shorts(&mut self, tag: Tag, numbers: impl IntoIterator<Item = u16>) {
        self.set(tag as i32, Kind::Shorts, numbers.into_iter().map(u16::to_be_bytes));
    }

    pub(super) fn numbers(&mut self, tag: Tag, numbers: impl IntoIterator<Item = u32>) {
        self.set(tag as i32, Kind::Numbers, numbers.into_iter().map(u32::to_be_bytes));
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        const IMMUTABLE: i32 = 63;
        self.encode_region(IMMUTABLE)
    }

    fn set(&mut self, tag: i32, kind: Kind, values: impl IntoIterator<Item = impl Into<Vec<u8>>>) {
        let values: Vec<Vec<u8>> = values.into_iter().map(Into::into).collect();
        // rpm refuses a tag without values.
        if !values.is_empty() {
            self.0.insert(tag, (kind, values));
        }
    }

    /// The tag `region` comes first in the index, and its value last. That value is another entry, whose negative offset
    /// is the size of the index.
    fn encode_region(&self, region: i32) -> Vec<u8> {
        const MAGIC: [u8; 8] = [0x8e, 0xad, 0xe8, 1, 0, 0, 0, 0];
        const ENTRY_BYTES: i32 = 16;
        let entry =
            |tag, kind: Kind, offset, count| [tag, kind as i32, offset, count].map(i32::to_be_bytes).concat();
        let (mut index, mut store) = (Vec::new(), Vec::new());
        for (tag, (kind, values)) in &self.0 {
            if matches!(kind, Kind::Shorts | Kind::Numbers) {
                pad(&mut store, values[0].len());
            }
            index.extend(entry(*tag, *kind, store.len() as i32, values.len() as i32));
            store.extend(values.concat());
        }
        let entries = self.0.len() as i32 + 1;
        let first = entry(region, Kind::Bytes, store.len() as i32, ENTRY_BYTES);
        store.extend(entry(region, Kind::Bytes, -entries * ENTRY_BYTES, ENTRY_BYTES));
        let sizes = [entries, store.len() as i32].map(i32::to_be_bytes).concat();
        [MAGIC.to_vec(), sizes, first, index, store].concat()
    }
}

/// The header before the main one. It has the digest of that, the size of the rest of the file, and the size of the
/// uncompressed payload.
pub(super) fn signature(digest: &str, [rest, payload]: [u32; 2]) -> Vec<u8> {
    const REGION: i32 = 62;
    const SHA256: i32 = 273;
    const SIZE: i32 = 1000;
    const PAYLOAD_SIZE: i32 = 1007;
    let mut header = Header::default();
    header.set(SHA256, Kind::Text, [terminated(digest)]);
    header.set(SIZE, Kind::Numbers, [rest.to_be_bytes()]);
    header.set(PAYLOAD_SIZE, Kind::Numbers, [payload.to_be_bytes()]);
    let mut encoded = header.encode_region(REGION);
    pad(&mut encoded, 8);
    encoded
}

pub(super) fn pad(bytes: &mut Vec<u8>, multiple: usize) {
    bytes.resize(bytes.len().next_multiple_of(multiple), 0);
}

fn terminated(text: &str) -> Vec<u8> {
    [text.as_bytes(), &[0]].concat()
}
