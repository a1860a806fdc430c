package cases

import (
	"regexp"
	"strings"

	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
)

// pool holds the values for one type of mistake. Many are valid in some fields; the real server decides.
type pool struct {
	mistake string
	values  []any
}

func words(mistake string, texts ...string) pool {
	p := pool{mistake: mistake}
	for _, text := range texts {
		p.values = append(p.values, text)
	}
	return p
}

func literals(mistake, list string) pool { return pool{mistake, tree.Literal(list).([]any)} }

func letters(count int) string { return strings.Repeat("a", count) }

// domain returns a DNS name of the given length whose labels are all valid.
func domain(length int) string {
	return strings.Repeat(letters(49)+".", (length-1)/50) + letters((length-1)%50+1)
}

var (
	names = words("name", "Not Valid!", "UPPER", "under_score", "a.b", "-a", "a-", "1a", "123", "a/b", "a/b/c", "example.com/a", "a:b", "*", ".", "..",
		"a%b", " a", "a ", "é", "a=b", "a,b", "a\nb", "a--b", "a.", "other")
	lengths = words("length", letters(16), letters(53), letters(63), letters(64), domain(64), domain(129), domain(253), domain(254), letters(257), letters(1025), letters(4097),
		letters(128), letters(256), letters(513), letters(1024), letters(10241), letters(32769), strings.Repeat("é", 40), strings.Repeat("é", 100), strings.Repeat("é", 600))
	keys = words("key", "", "Not Valid!", "UPPER", "a/b/c", "/a", "a/", "Example.com/a", "example.com/a", "kubernetes.io/a", "a.k8s.io/b", "-a", "a_b.c", ".", "..", "..a", "1", "other",
		letters(63), letters(64), domain(254), domain(254)+"/a", "example.com/"+letters(64))
	resourceNames = words("resource name", "cpu", "memory", "storage", "ephemeral-storage", "pods", "hugepages-2Mi", "hugepages-x", "example.com/gpu", "requests.cpu", "limits.memory",
		"requests.example.com/gpu", "count/pods", "kubernetes.io/x", "gpu")
	paths     = words("path", "/", "/abs", "rel/path", "../up", "a/../b", "/a/../b", "/a/..", "..a", "./a", "/a//b", "/a/./b", "/a/", "/a%2fb", "/a b", "/a:b", "/*", "/a/*/b", "/a?b", "C:\\a")
	addresses = words("address", "300.0.2.1", "192.0.2", "192.0.2.010", "192.0.2.77", "0.0.0.0", "127.0.0.1", "169.254.1.1", "224.0.0.1", "2001:db8::7", "2001:DB8:0::7", "::", "::1", "fe80::1",
		"fe80::1%eth0", "::ffff:192.0.2.1", "192.0.2.0/24", "192.0.2.1:80", "host.example.com", "None")
	networks = words("network", "300.0.2.0/24", "192.0.2.0/33", "192.0.2.1/24", "192.0.2.0", "192.0.02.0/24", "192.0.2.0/024", "198.51.100.0/24", "0.0.0.0/0", "2001:db8::/64", "2001:DB8::/64",
		"2001:db8::1/64", "2001:db8::/129", "::ffff:192.0.2.0/120", " 192.0.2.0/24")
	hosts = words("host", "*.example.com", "a.*.example.com", "*", "example.com.", "Example.com", "example.com:80", "a..b", "192.0.2.1", "a_b.example.com", "single", "x.k8s.io", letters(64)+".example.com")
	urls  = words("url", "http://a.invalid/x", "https://", "https://u:p@a.invalid", "https://a.invalid/?q=1", "https://a.invalid/#f", "a.invalid", "://", "https://a.invalid:x", "https://a.invalid")
	rules = words("expression", "1 +", "1", "'text'", "true", "null", "unknown.field", "unknown()", " ", "[1]", "{'a': 1}", "1 + 'a'", "true\n&& true")
	crons = words("schedule", "* * * *", "* * * * * *", "60 * * * *", "0 24 * * *", "0 0 0 * *", "0 0 * 13 *", "0 0 * * 7", "*/0 * * * *", "5-1 * * * *", "0 0 ? JAN MON-FRI", "@daily", "@every 1h",
		"@every x", "@never", "TZ=UTC * * * * *", "CRON_TZ=UTC 0 0 * * *")
	zones      = words("time zone", "Europe/Berln", "Local", "UTC", "utc", "Etc/GMT+1", "../UTC", "+01:00", "America/New_York")
	durations  = words("duration", "1", "1x", "-1s", "0s", "1.5h", "90m", "1d", "1h1s")
	enums      = words("unknown enum", "Unknown", "Bogus", "None", "Always", "Never", "True", "*")
	quantities = literals("quantity", `["-1","0","1","100m","0.0001","1.5","1e3","1Ki","1500Mi","3Mi","1000000Gi","9Ei","100E","1KB","1 Gi","abc","","+1",".5",2,0.5,-1]`)
	integers   = literals("range", `[-1,0,1,2,100,101,65536,2147483647]`)
	bounds     = literals("bound", `[-2147483648,-2,10,30,31,255,256,511,512,599,600,1000,1001,1800,1801,3600,3601,10000,10001,29999,32768,65535,86400,86401,100001,1000000001,2147483648,4294967297]`)
	either     = literals("number or string", `[-1,0,1,101,65535,65536,"0%","1%","100%","101%","-1%","1.5%","%","5","http","Not Valid!","a--b","aaaaaaaaaaaaaaaa",""]`)
	fractions  = literals("range", `[-1,0,0.5,1,1e10,-0.25]`)
	times      = words("time", "2001-01-01T00:00:00Z", "2099-01-01T00:00:00Z", "2020-01-01T01:00:00+01:00", "2020-01-01T00:00:00.123456Z", "2020-01-01", "0001-01-01T00:00:00Z", "yesterday", "")
	binaries   = words("bytes", "", "not base64!", "YQ==", "YQ", "e30=", "/w==", "LS0tLS1CRUdJTiBYLS0tLS0KWVE9PQotLS0tLUVORCBYLS0tLS0K")
	anything   = literals("any value", `[{},[],"text",1,true,{"a":1},{"apiVersion":"v1","kind":"X"}]`)
	booleans   = literals("flag", `[true,false]`)
)

// shapes choose pools by a string's field name or by its value.
var shapes = []struct {
	name, value *regexp.Regexp
	pool        pool
}{
	{regexp.MustCompile(`(?i)path|dir|file|URLs`), regexp.MustCompile(`^/`), paths},
	{regexp.MustCompile(`^ips?$|IPs?$|^address|servers$`), regexp.MustCompile(`^[\d.]{7,}$|^[\da-f:]*::[\da-f:]*$`), addresses},
	{regexp.MustCompile(`(?i)cidr|Ranges`), regexp.MustCompile(`^[\da-f.:]+/\d+$`), networks},
	{regexp.MustCompile(`(?i)host|domain|group$|driver`), regexp.MustCompile(`^[a-z*][a-z\d-]*(\.[a-z\d-]+)+$`), hosts},
	{regexp.MustCompile(`(?i)url$`), regexp.MustCompile(`^https?://`), urls},
	{regexp.MustCompile(`(?i)keys?$|finalizers`), regexp.MustCompile(`^[a-z.\d-]+\.[a-z]+/`), keys},
	{regexp.MustCompile(`(?i)expression$|^rule$`), nil, rules},
	{regexp.MustCompile(`^schedule$`), nil, crons},
	{regexp.MustCompile(`^timeZone$`), nil, zones},
	{regexp.MustCompile(`^resource(Name)?$`), regexp.MustCompile(`^(cpu|memory)$`), resourceNames},
	{regexp.MustCompile(`(?i)duration`), regexp.MustCompile(`^(\d+[hms])+$`), durations},
	{regexp.MustCompile(`(?i)policy$|type$|mode$|operator|effect`), regexp.MustCompile(`^[A-Z][A-Za-z\d]+$`), enums},
}

// scalarPools are the pools of types other than plain strings.
var scalarPools = map[string][]pool{
	"bool": {booleans}, "int32": {integers, bounds}, "int64": {integers, bounds}, "float64": {fractions}, "bytes": {binaries},
	tables.Quantity: {quantities}, tables.IntOrString: {either}, tables.Time: {times}, tables.MicroTime: {times}, "meta.v1.Duration": {durations},
	"runtime.RawExtension": {anything}, "apiextensions.v1.JSON": {anything},
}

// metadata has values for the fields of ObjectMeta that examples seldom have.
var metadata = map[string]pool{
	"generateName":               words("metadata", "made-", "Made-", "made.", letters(70)),
	"namespace":                  words("metadata", Namespace, "elsewhere", "Not Valid!"),
	"uid":                        words("metadata", "11111111-2222-3333-4444-555555555555"),
	"resourceVersion":            words("metadata", "1", "0", "", "x"),
	"generation":                 literals("metadata", `[-1,0,7]`),
	"selfLink":                   words("metadata", "/a"),
	"creationTimestamp":          words("metadata", "2020-01-01T00:00:00Z"),
	"deletionTimestamp":          words("metadata", "2020-01-01T00:00:00Z"),
	"deletionGracePeriodSeconds": literals("metadata", `[-1,0,30]`),
	"labels":                     literals("metadata", `[{"a":"b"},{"a":""},{"a":"1.0+build"},{"a b":"c"},{"a":null},{"beta.kubernetes.io/os":"linux"}]`),
	"annotations":                literals("metadata", `[{"a":"any thing"},{"Example.com/A":""},{"a b":"c"},{"a/b/c":"d"}]`),
	"finalizers": literals("metadata", `[["example.com/a"],["cleanup"],["kubernetes"],["orphan"],["orphan","foregroundDeletion"],["a b"],[""],
		["example.com/a","example.com/a"]]`),
	"ownerReferences": literals("metadata", `[[{"apiVersion":"v1","kind":"Pod","name":"o","uid":"1"}],[{}],[{"apiVersion":"a/b/c","kind":"Pod","name":"o","uid":"1"}],
		[{"apiVersion":"v1","kind":"Event","name":"o","uid":"1"}],[{"apiVersion":"v1","kind":"Pod","name":"o","uid":"1"},{"apiVersion":"v1","kind":"Pod","name":"o","uid":"1"}],
		[{"apiVersion":"v1","kind":"Pod","name":"o","uid":"1","controller":true},{"apiVersion":"v1","kind":"Pod","name":"p","uid":"2","controller":true}]]`),
	"managedFields": literals("metadata", `[[],[{}],[{"manager":"m","operation":"Bogus"}],
		[{"manager":"m","operation":"Update","apiVersion":"v1","fieldsType":"FieldsV1","fieldsV1":{"f:metadata":{"f:labels":{"f:a":{}}}}}]]`),
}
