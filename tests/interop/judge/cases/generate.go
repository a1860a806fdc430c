package cases

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"

	"mainstay.dev/tests/interop/judge/tree"
)

// Selection says which cases to generate.
type Selection struct {
	Kinds []string
	Seed  uint64
	// Count is the number of cases, or fewer if not enough exist.
	Count int
	// Phase, Field and Mistake match the cases' fields of these names.
	Phase, Field, Mistake *regexp.Regexp
	// Encodes reports whether a body can be written in protobuf.
	Encodes func(body any) bool
}

// Shares of a kind's cases.
const (
	shareSequences = 0.10
	shareRequests  = 0.04
	sharePatches   = 0.12
	shareCombined  = 0.08
	shareReversed  = 0.25
	shareStored    = 0.12
	shareProtobuf  = 0.15
)

// Generate returns the selected cases. A case's rank depends only on the seed and on the case itself,
// so most cases stay the same when examples are added, and their verdicts stay cached.
func (c *Corpus) Generate(selection Selection) []*Suite {
	sizes, total := map[string]float64{}, 0.0
	for _, kind := range selection.Kinds {
		sizes[kind] = c.size(kind, selection.Field)
		total += sizes[kind]
	}
	var suites []*Suite
	for _, kind := range selection.Kinds {
		count := int(math.Ceil(float64(selection.Count) * sizes[kind] / max(total, 1)))
		if kind == CustomKind {
			suites = append(suites, c.custom(selection, count)...)
		} else if count > 0 {
			suites = append(suites, c.ofKind(kind, selection, count)...)
		}
	}
	return Merged(suites)
}

// size is a kind's share of the cases. It grows more slowly than the kind's number of fields, so that the
// kinds with a pod template do not crowd out the others.
func (c *Corpus) size(kind string, field *regexp.Regexp) float64 {
	if kind == CustomKind {
		return math.Pow(3000, 0.7)
	}
	paths := map[string]bool{}
	for _, e := range c.examples[kind] {
		for _, s := range e.sites {
			paths[s.general] = true
		}
	}
	count := 0
	for path := range paths {
		if field.MatchString(path) {
			count++
		}
	}
	return math.Pow(float64(count), 0.7)
}

func (c *Corpus) ofKind(kind string, selection Selection, count int) (suites []*Suite) {
	examples := c.examples[kind]
	if selection.selects("example", "", "") {
		for _, e := range examples {
			suites = append(suites, e.valid())
		}
	}
	if kind == definitionKind {
		examples = slices.Concat(examples, c.definitions(selection))
	}
	generate := func(phase string, share float64, one func(*rand.Rand, *example, []*example) *Suite) {
		if !selection.selects(phase, "", "") || examples[0].subresource != "" || !examples[0].resource.Has("patch") {
			return
		}
		if !selection.Phase.MatchString("create") && !selection.Phase.MatchString("update") {
			share = 1
		}
		for i := range int(math.Ceil(float64(count) * share)) {
			random := selection.random(kind, phase, i)
			if kind == CustomKind {
				random = selection.random(examples[0].source, phase, i)
			}
			suites = append(suites, one(random, pick(random, examples), examples))
		}
	}
	generate("sequence", shareSequences, c.sequence)
	generate("request", shareRequests, c.awkward)
	return append(suites, c.withMistakes(slices.Concat(examples, c.grafts(examples, selection)), selection, max(count-len(suites), count/2))...)
}

// valid returns the case that writes an example as it is, and reads it back.
func (e *example) valid() *Suite {
	requests := []Request{e.create()}
	if e.subresource != "" {
		requests = []Request{e.parent(), e.create()}
	} else if e.resource.Has("get") {
		requests = slices.Concat([]Request{e.harmless().create()}, e.parts(), e.readBack())
	}
	return &Suite{Resource: e.shared(), Cases: []*Case{{Kind: e.kind, Phase: "example", Source: e.source, Requests: requests}}}
}

// candidate is a case that has not been built yet.
type candidate struct {
	rank    float64
	hash    uint64
	example *example
	phase   *phase
	site    *site
	mistake *mistake
	variant int
}

// withMistakes draws cases without replacement, each with a chance in proportion to its weight.
func (c *Corpus) withMistakes(examples []*example, selection Selection, count int) (suites []*Suite) {
	// A field that is in many examples is not chosen more often than a field that is in only one.
	repeats := map[string]float64{}
	key := func(s *site) string { return fmt.Sprint(s.general, s.present) }
	for _, e := range examples {
		for _, s := range e.sites {
			repeats[key(s)]++
		}
	}
	var best []candidate
	worst := math.Inf(1)
	trim := func() {
		slices.SortStableFunc(best, func(a, b candidate) int { return cmp.Compare(a.rank, b.rank) })
		if len(best) > count {
			best, worst = best[:count], best[count].rank
		}
	}
	for _, e := range examples {
		type choices struct {
			mistakes []mistake
			repeats  float64
			hash     uint64
		}
		bySite := map[*site]choices{}
		for number, p := range c.phases(e) {
			if !selection.Phase.MatchString(p.name) {
				continue
			}
			for _, s := range p.sites {
				weight := p.weight(s)
				if weight == 0 {
					continue
				}
				at, found := bySite[s]
				if !found && selection.Field.MatchString(s.general) {
					at.mistakes = slices.DeleteFunc(append(c.mistakes(s), c.relatedMistakes(e, s)...), func(m mistake) bool { return !selection.Mistake.MatchString(m.name) })
					at.repeats, at.hash = max(repeats[key(s)], 1), hash(e.kind+e.source+s.path.String())
				}
				bySite[s] = at
				for i := range at.mistakes {
					m := &at.mistakes[i]
					base, each := mix(mix(at.hash+selection.Seed)+hash(m.name)+uint64(number)), weight*m.weight/at.repeats/float64(m.variants)
					for variant := range m.variants {
						h := mix(base + uint64(variant))
						// -log(1-u) is at least u, so most candidates are rejected without computing the logarithm.
						if u := float64(h>>11) / (1 << 53); u/each < worst {
							best = append(best, candidate{-math.Log1p(-u) / each, h, e, p, s, m, variant})
						}
					}
				}
				if len(best) > 2*count+1000 {
					trim()
				}
			}
		}
	}
	trim()
	for _, chosen := range best {
		suites = append(suites, c.build(chosen, selection))
	}
	return suites
}

// plausibleMistakes are those that often leave an object valid.
var plausibleMistakes = regexp.MustCompile(`^(added|removed|flipped|off by one|enum|well-known)|another example`)

func (c *Corpus) build(chosen candidate, selection Selection) *Suite {
	random := rand.New(rand.NewPCG(chosen.hash, 0))
	e, p := chosen.example, chosen.phase
	edits, name := chosen.mistake.edits(chosen.variant), chosen.mistake.name
	if random.Float64() < shareCombined {
		// Rules that relate two fields need a second change nearby.
		near := slices.DeleteFunc(slices.Clone(p.sites), func(s *site) bool {
			parent := chosen.site.path[:max(len(chosen.site.path)-1, 1)]
			return len(s.path) <= len(parent) || len(s.path) > len(parent)+2 || !slices.Equal(s.path[:len(parent)], parent)
		})
		if len(near) > 0 {
			edits, name = append(c.plausible(random, pick(random, near)), edits...), name+", combined"
		}
	}
	media, query := "", ""
	if random.Float64() < shareProtobuf && e.kind != CustomKind && selection.Encodes(tree.Edited(e.object, edits...)) && p.name != "scale" {
		media = Protobuf
	} else if strings.Contains(name, "field") {
		query = pick(random, []string{"", "fieldValidation=Strict", "fieldValidation=Ignore"})
	}
	stored := random.Float64() < shareStored || e.twin() != "" && random.IntN(3) == 0
	if media == "" && random.Float64() < sharePatches && e.subresource == "" && e.resource.Has("patch") {
		p = p.asPatch(e, edits)
		media = p.request.Media
	}
	suite := p.suite(e, edits, stored, media, query)
	if media == "" && plausibleMistakes.MatchString(name) && random.Float64() < shareReversed {
		if reversed := p.reversed(e, edits); reversed != nil {
			suite, name = reversed, name+", reversed"
		}
	}
	suite.Cases[0].Field, suite.Cases[0].Mistake = chosen.site.general, name
	return suite
}

// plausible returns a change that often leaves an object valid: it drops a field, or takes its
// value from another example.
func (c *Corpus) plausible(random *rand.Rand, s *site) []tree.Edit {
	donors := c.donors[s.field]
	if donors == nil || s.present && random.IntN(3) == 0 {
		return []tree.Edit{remove(s.path...)}
	}
	return []tree.Edit{set(pick(random, donors), s.path...)}
}

// Merged joins suites with the same setup.
func Merged(suites []*Suite) (result []*Suite) {
	bySetup := map[string]*Suite{}
	digests := map[*Request]map[int]string{}
	for _, suite := range suites {
		key := suite.Resource
		if len(suite.Setup) > 0 {
			first := &suite.Setup[0]
			if digests[first] == nil {
				digests[first] = map[int]string{}
			}
			if digests[first][len(suite.Setup)] == "" {
				digests[first][len(suite.Setup)] = Digest(suite.Setup)
			}
			key += digests[first][len(suite.Setup)]
		}
		if same := bySetup[key]; same != nil && len(same.Cases) < 200 {
			same.Cases = append(same.Cases, suite.Cases...)
		} else {
			bySetup[key] = suite
			result = append(result, suite)
		}
	}
	return result
}

func (s Selection) selects(phase, field, mistake string) bool {
	return s.Phase.MatchString(phase) && s.Field.MatchString(field) && s.Mistake.MatchString(mistake)
}

func (s Selection) random(labels ...any) *rand.Rand {
	return rand.New(rand.NewPCG(mix(s.Seed), hash(fmt.Sprint(labels...))))
}

func pick[T any](random *rand.Rand, items []T) T { return items[random.IntN(len(items))] }

func hash(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	return h.Sum64()
}

// mix is the output function of SplitMix64.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
