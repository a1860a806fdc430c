//! The decoders of the Kubernetes API server. `writes` has the targets that change and validate objects.

pub(crate) mod certificates;
mod objects;
pub(crate) mod writes;

use kube_cel::{ANY, Form, Program, Val};
use kube_json::{Value, json};
use kube_model::{
    clock::Moment,
    codec::{self, BodyKind, Media, Validation, read_body},
    footprint, jsonpath,
    object::{api_version_of, kind_of},
    openapi::v2,
    quantity,
    selector::{self, Selector},
    yaml,
};

use self::objects::{CATALOG, EXAMPLES, resource_of};
use crate::Target;

/// Every n-th example is a seed for the codec targets. The targets in `writes` mutate all examples, as JSON trees.
const SEED_STEP: usize = 8;

/// Two bytes can become a struct with its zero values, which takes a kilobyte. The tree is copied a few times.
fn of_trees(input: &[u8]) -> usize {
    4000 * input.len() + (256 << 10)
}

fn encoded(media: Media) -> Vec<Vec<u8>> {
    let examples = EXAMPLES.iter().step_by(SEED_STEP);
    examples
        .map(|(_, object)| codec::write(media, object, false).unwrap())
        .filter(|bytes| bytes.len() < 4 << 10)
        .collect()
}

pub(crate) const JSON: Target = Target {
    name: "kube-json",
    what: "an object of Kubernetes in JSON: decoded, and written and read again in each format",
    run: |input| body(Media::Json, input),
    seeds: || {
        let odd = br#"{"metadata": {"name": "\ud800", "x": 1}, "metadata": {}, "spec": {"priority": 1e0}}"#;
        let deep = format!(
            r#"{{"metadata": {{"managedFields": [{{"fieldsV1": {}1{}}}]}}}}"#,
            "[".repeat(130),
            "]".repeat(130)
        );
        [encoded(Media::Json), vec![odd.to_vec(), deep.into()]].concat()
    },
    memory: of_trees,
    len_max: 4 << 10,
};

pub(crate) const YAML: Target = Target {
    name: "kube-yaml",
    what: "the same in YAML",
    run: |input| body(Media::Yaml, input),
    seeds: || {
        let odd = "metadata: &m {name: !!str 1, labels: {y: 'n', 0x1F: \"\\t\"}}\nspec:\n  <<: [*m]\n  hostname: |\n    a\n---\n";
        [encoded(Media::Yaml), vec![odd.into()]].concat()
    },
    // Aliases may copy 200,000 values, however short the document is.
    memory: |input| of_trees(input) + (128 << 20),
    len_max: 4 << 10,
};

pub(crate) const PROTOBUF: Target = Target {
    name: "kube-protobuf",
    what: "the same in protobuf, from a client and from the store",
    run: |input| {
        body(Media::Protobuf, input);
        let pods = CATALOG.resource("", "v1", "pods").unwrap();
        let raw = codec::Raw::bare(input, 1);
        let _ = (codec::load(pods, raw), codec::glance(pods, raw, &["metadata"]));
        // Mutations would not find the checksum of a compressed value.
        let head = b"\0k8s\x01";
        let sum = crc32c::crc32c_append(crc32c::crc32c(head), input);
        let _ = codec::decompressed([&head[..], &sum.to_le_bytes(), input].concat());
    },
    seeds: || encoded(Media::Protobuf),
    memory: of_trees,
    len_max: 4 << 10,
};

/// The server must be able to read back whatever it accepts.
fn body(media: Media, input: &[u8]) {
    let estimate = codec::body_footprint(media, input, "Pod", "v1");
    let Ok(body) = read_body(media, input, "Pod", "v1") else { return };
    // The constant covers the names of unknown fields, the kind and the version.
    let built = footprint::of_tree(&body.object);
    assert!(
        built <= 3 * estimate + 4 * input.len() + (8 << 10),
        "{built} bytes were estimated as {estimate}"
    );
    let Some(resource) = resource_of(&body.object) else { return };
    let kind = BodyKind::of(resource, "");
    let Ok((object, _)) = kind.shape(body, Validation::Warn) else { return };
    for media in [Media::Json, Media::Yaml, Media::Protobuf] {
        let bytes = codec::write(media, &object, false).unwrap();
        let again = read_body(media, &bytes, kind_of(&object), api_version_of(&object)).unwrap();
        let (again, _) = kind.shape(again, Validation::Strict).unwrap();
        // Protobuf cannot represent empty lists or nested `kind` fields, so its round trip may differ.
        assert!(media == Media::Protobuf || again == object, "{media:?}: {object} became {again}");
    }
    codec::load(resource, codec::Raw::bare(&codec::store(resource, "", &object).unwrap(), 1)).unwrap();
}

pub(crate) const CEL: Target = Target {
    name: "kube-cel",
    what: "an expression in CEL: parsed, checked, estimated and evaluated",
    run: expression,
    seeds: || {
        texts(&[
            "self.l.all(x, x > 0) && self.m.exists(k, v, k == v) || !has(self.t) ? 1u : -2 % 3",
            "self.l.filter(x, x in [1, 2]).map(x, {'a': x / 0.5, ?'b': self.?q}).size() + self.l[1]",
            "self.t.substring(1, 3).split('', 2).join(r'\\d').matches('^(a|b)*$') && b'\\xff'.size() > 0",
            "'%s %5d %.2f'.format([self.t, 1, 2.0]).replace('a', 'é', 1).lastIndexOf('é', 2) + self.t.findAll('.', 2).size()",
            "timestamp('2020-01-01T00:00:00Z').getHours('+01:00') + (duration('1h2m') - duration('3s')).getSeconds()",
            "quantity('1Gi').add(quantity('5m')).asInteger() < 3 || url('https://a:1/b?c=d').getQuery().size() == 1",
            "cidr('10.0.0.0/8').containsIP(ip('::1')) || semver('1.2.3-a').isLessThan(semver('v1', true))",
            "lists.range(9).sortBy(x, -x).slice(1, 3).sum() + int(double('1e9')) + [[1]].flatten().distinct().min()",
            "format.dns1123Label().validate(self.t).orValue([]).size() == int(uint(string(self.l.first().value())))",
        ])
    },
    // A regular expression may take 10 MiB.
    memory: |input| of_trees(input) + (32 << 20),
    len_max: 512,
};

fn expression(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let names = [("self", Form::Any)];
    let Ok(program) = Program::compile(&text, &names, "") else { return };
    let _ = program.cost_max(&names, &json!({"type": "object"}));
    let object = json!({"l": [3, 1, 2], "m": {"x": "1", "y": "y"}, "t": "tëxt", "n": null});
    // A fiftieth of what one expression may cost in the server.
    let _ = program.run(&[("self", Val::of(&object, &ANY))], &mut 20_000);
}

pub(crate) const SELECTOR: Target = Target {
    name: "kube-selector",
    what: "selectors of labels and fields, as texts and in objects",
    run: selectors,
    seeds: || {
        texts(&[
            "a=b,c!=d,e in (f, g),h notin (),!i,j.io/k,l>1",
            "metadata.name==a\\,b,spec.nodeName!=,status.phase=Running",
            r#"{"matchLabels": {"a": "b"}, "matchExpressions": [{"key": "c", "operator": "In", "values": ["d"]}]}"#,
        ])
    },
    memory: of_trees,
    len_max: 512,
};

fn selectors(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let pods = CATALOG.resource("", "v1", "pods").unwrap();
    let pod = json!({"metadata": {"name": "a", "labels": {"a": "b", "l": "2"}}});
    let of_object = serde_json::from_slice::<Value>(input).ok().and_then(|tree| Selector::of_object(&tree));
    let labels = Selector::read(pods, Some(&text), None);
    let fields = Selector::read(pods, None, Some(&text));
    for selector in labels.into_iter().chain(fields).chain(of_object) {
        let _ = selector.fits(&pod);
    }
    let _ = selector::only_value(&text, "metadata.name");
}

pub(crate) const JSONPATH: Target = Target {
    name: "kube-jsonpath",
    what: "the JSONPath of a column",
    run: |input| {
        let object = json!({"a": {"b.c": 1, "l": [{"t": "x", "v": [1, 2]}, {"t": 2}]}});
        let path = String::from_utf8_lossy(input);
        let _ = (jsonpath::check(&path), jsonpath::find(&object, &path));
    },
    seeds: || texts(&[".a.l[?(@.t==\"x\")].v[-1]", ".a.b\\.c", ".a['b.c']", ".a.l[*].v[0:1]", "..t"]),
    memory: of_trees,
    len_max: 256,
};

pub(crate) const OPENAPI: Target = Target {
    name: "kube-openapi",
    what: "the OpenAPI document of an aggregated server: merged, and written in both formats",
    run: |input| {
        let document: Value = serde_json::from_slice(input).unwrap_or_default();
        if let Ok(foreign) = v2::Foreign::of(&document, "g", "v1") {
            v2::document(&Default::default(), &[&foreign]);
            v2::encoded(&Default::default(), &[&foreign]);
        }
    },
    seeds: || {
        texts(&[r##"{"parameters": {"p": {"name": "p", "in": "query", "type": "string"}},
            "paths": {"/apis/g/v1/a": {"parameters": [{"$ref": "#/parameters/p"}], "get": {"responses": {"200": {"schema": {"$ref": "#/definitions/A"}}}}}},
            "definitions": {"A": {"properties": {"b": {"items": {"$ref": "#/definitions/A"}}}, "x-kubernetes-group-version-kind": [{"group": "g"}]}}}"##])
    },
    memory: of_trees,
    len_max: 2 << 10,
};

pub(crate) const QUANTITY: Target = Target {
    name: "kube-quantity",
    what: "quantities and times, and their canonical forms",
    run: scalars,
    seeds: || {
        texts(&[
            "1.5Gi",
            "-100m",
            "12e6",
            "9223372036854775807E",
            "0.0000000001",
            "2020-02-29T23:59:59.5+01:00",
        ])
    },
    memory: crate::twice,
    len_max: 128,
};

fn scalars(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    if let Some(canonical) = quantity::canonical(&text) {
        assert_eq!(
            quantity::billionths(&canonical),
            quantity::billionths(&text),
            "{text} became {canonical}"
        );
    }
    if let Some(exact) = quantity::Exact::parse(&text) {
        assert_eq!(exact.plus(&exact.negated()).map(|zero| zero.sign()), Some(0), "{text}");
        assert_eq!(Some(i128::from(exact.sign())), quantity::billionths(&text).map(i128::signum), "{text}");
    }
    let _ = kube_cel::schema_duration(&text);
    let _ = Moment::parse(&text).map(Moment::micro_text);
    let quoted = yaml::write(&json!({"a": text}));
    assert_eq!(yaml::read(quoted.as_bytes()).unwrap()["a"], *text);
}

fn texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}
