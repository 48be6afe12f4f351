package simulation

import (
	"crypto/sha256"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/model"
)

func digestOf(content []byte) string {
	sum := sha256.Sum256(content)
	return api.FormatDigest(sum[:])
}

// artifactDigests maps the sizes of the generated artifacts to their digests. The content of an
// artifact is the filler text of its size.
var artifactDigests = func() map[int]string {
	digests := map[int]string{}
	for _, size := range []int{0, 1, 700, 900, model.ArtifactChunkBytes, model.ArtifactChunkBytes + 1} {
		digests[size] = digestOf([]byte(strings.Repeat("x", size)))
	}
	return digests
}()

func (b *opBuilder) randomArtifactSize() int {
	return pick(b, 0, 1, 700, 900, pick(b, model.ArtifactChunkBytes, model.ArtifactChunkBytes+1, model.ArtifactChunkBytes+1))
}

func (b *opBuilder) randomDigest() string { return artifactDigests[b.randomArtifactSize()] }

// randomUpload returns an upload. It is sometimes slow, is interrupted or has the wrong digest.
func (b *opBuilder) randomUpload(size int) operation {
	o := operation{
		MethodOrAction: http.MethodPut, Namespace: b.namespace, Body: fillerTextPlaceholder(size), Async: b.chance(50), Node: b.IntN(clusterSize),
		Path: "/v1/artifacts/" + artifactDigests[size] + pick(b, "", "?retention=1m", "?retention=1m&name=a", "?retention=30d"),
	}
	if b.chance(10) {
		o.Path = "/v1/artifacts/" + b.randomDigest()
	}
	if b.chance(40) {
		o.SlowBody, o.BrokenBody, o.Duration = true, b.chance(40), pick(b, 0, time.Millisecond, time.Second)
	}
	return o
}

var artifactRequests = []weightedGenerator{
	{8, func(g *opBuilder) { g.add(g.randomUpload(g.randomArtifactSize())) }},
	{2, func(g *opBuilder) { // concurrent uploads of the same content
		size := g.randomArtifactSize()
		for range 2 {
			o := g.randomUpload(size)
			o.Async, o.SlowBody, o.Duration = true, true, 10*time.Millisecond
			g.add(o)
		}
	}},
	{1, func(g *opBuilder) { // a fault during an upload; without a leader, a broken upload has to expire
		o := g.randomUpload(model.ArtifactChunkBytes + 1)
		o.Async, o.SlowBody, o.BrokenBody, o.Duration = true, true, g.chance(50), time.Second
		g.add(o)
		g.sleep(500 * time.Millisecond)
		g.clusterFault()
	}},
	{6, func(g *opBuilder) { g.delete("/v1/artifacts/" + g.randomDigest()) }},
	{3, func(g *opBuilder) { g.get("/v1/artifacts/" + g.randomDigest() + pick(g, "", "/content")) }},
	{2, func(g *opBuilder) { // a reference
		g.post("/v1/jobs", jsonObject{"type": pick(g, "work", "orphan"), "payload": jsonObject{"file": g.randomDigest()}})
	}},
	{1, func(g *opBuilder) {
		g.patch("/v1/settings", jsonObject{"artifact_quota": pick[any](g, "1KiB", "300KiB", nil, nil), "artifact_max_size": pick[any](g, "256KiB", nil, nil)})
	}},
}

// readerFunc is an io.Reader.
type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// newSlowBody returns the body of an operation that has SlowBody set.
func newSlowBody(o operation) io.ReadCloser {
	last := len(o.Body) - 1
	return io.NopCloser(io.MultiReader(strings.NewReader(o.Body[:last]), readerFunc(func([]byte) (int, error) {
		if time.Sleep(o.Duration); o.BrokenBody {
			return 0, io.ErrUnexpectedEOF
		}
		return 0, io.EOF
	}), strings.NewReader(o.Body[last:])))
}

// checkArtifacts checks that each listed artifact has the content that its digest promises. Cluster
// verification checks the chunks and the totals, including those of unfinished uploads.
func (e *episode) checkArtifacts(namespace string) {
	for _, a := range listAll[api.Artifact](e, namespace, "/v1/artifacts?limit=2", "artifacts") {
		w := e.send(operation{MethodOrAction: http.MethodGet, Namespace: namespace, Path: "/v1/artifacts/" + a.Digest + "/content", MustSucceed: true})
		if got := digestOf(w.Body.Bytes()); got != a.Digest || int64(w.Body.Len()) != a.Size {
			e.failf("artifact %+v in namespace %s has %d bytes with the digest %s", a, namespace, w.Body.Len(), got)
		}
	}
}
