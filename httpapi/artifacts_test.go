package httpapi

import (
	"crypto/sha256"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const emptyArtifactPath = "/v1/artifacts/sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

func TestArtifacts(t *testing.T) {
	t.Parallel()
	a := newTestAPI(t)
	content := strings.Repeat("0123456789", 60_000) // three chunks
	sum := sha256.Sum256([]byte(content))
	digest := api.FormatDigest(sum[:])
	path := "/v1/artifacts/" + digest
	wantStored := func(count, bytes int) {
		t.Helper()
		var list api.ArtifactList
		if a.get("/v1/artifacts?consistency=linearizable").wantStatus(200).decode(&list); len(list.Artifacts) != count || list.UsedBytes != int64(bytes) {
			t.Fatalf("got %+v, want %d artifacts with %d bytes", list, count, bytes)
		}
	}
	a.sendRequest("PUT", path, content+"x").wantProblem(400, "checksum_mismatch")
	r, w := httptest.NewRequest("PUT", path, strings.NewReader(content[:300_000])), httptest.NewRecorder()
	r.Host, r.ContentLength = "127.0.0.1", int64(len(content))
	if a.ServeHTTP(w, r); !strings.Contains(w.Body.String(), "incomplete_body") {
		t.Errorf("an interrupted upload returned %s", w.Body)
	}
	wantStored(0, 0)

	server := httptest.NewServer(a)
	defer server.Close()
	c, err := client.New(client.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	for _, data := range []string{content, content, ""} {
		if _, err := c.UploadArtifact(t.Context(), strings.NewReader(data), int64(len(data)), client.UploadOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	wantStored(2, len(content))
	if got := a.get(path+"/content", "Range", "bytes=262140-262149").wantStatus(206); string(got.body) != "0123456789" {
		t.Errorf("got %q across a chunk boundary", got.body)
	}
	for _, partial := range []string{"", content[:1234], "corrupt", content + "x"} {
		file := filepath.Join(t.TempDir(), "out")
		if err := os.WriteFile(file+".partial", []byte(partial), 0o600); err != nil {
			t.Fatal(err)
		}
		err := c.DownloadArtifact(t.Context(), digest, file, nil)
		if got, _ := os.ReadFile(file); err != nil || string(got) != content {
			t.Errorf("resuming from %d bytes: got %d bytes, %v", len(partial), len(got), err)
		}
	}
	a.sendRequest("DELETE", path, "").wantStatus(204)
	a.get(path).wantProblem(404, "artifact_not_found")
	wantStored(1, 0)

	a.sendRequest("PUT", "/v1/namespaces/team", "").wantStatus(201)
	a.sendRequest("PUT", path+"?namespace=team", content).wantStatus(201)
	a.get(path).wantProblem(404, "artifact_not_found")
	a.sendRequest("DELETE", "/v1/namespaces/team", "").wantProblem(409, "namespace_not_empty")
	a.sendRequest("PATCH", "/v1/settings", `{"artifact_quota":"1KiB"}`).wantStatus(200)
	a.sendRequest("PUT", path, content).wantProblem(409, "artifact_quota_exceeded")
	a.sendRequest("PATCH", "/v1/settings", `{"artifact_max_size":"1KiB"}`).wantStatus(200)
	a.sendRequest("PUT", path, content).wantProblem(413, "artifact_too_large")
}
