package dashboard

import (
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// TestVendoredFilesMatchReleases checks, by comparing hashes, that each vendored file is identical
// to its upstream release apart from rewritten import paths.
func TestVendoredFilesMatchReleases(t *testing.T) {
	var list []struct{ File, Name, Package, Version, License, SHA256 string }
	b, err := os.ReadFile("web/vendor/vendor.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &list); err != nil {
		t.Fatal(err)
	}
	var lock struct {
		Packages map[string]struct{ Version string }
	}
	if b, err = os.ReadFile("package-lock.json"); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &lock); err != nil {
		t.Fatal(err)
	}
	known := map[string]bool{}
	for _, v := range list {
		known[v.File] = true
		served, err := webFiles.ReadFile("web/vendor/" + v.File)
		if err != nil {
			t.Fatal(err)
		}
		text := string(served)
		for _, other := range list {
			for _, form := range []string{`from"%s"`, `from '%s'`} {
				text = strings.ReplaceAll(text, fmt.Sprintf(form, "./"+path.Base(other.File)), fmt.Sprintf(form, other.Name))
			}
		}
		if sum := sha256.Sum256([]byte(text)); hex.EncodeToString(sum[:]) != v.SHA256 {
			t.Errorf("%s differs from the release of %s %s; run scripts/dashboard.sh --vendor", v.File, v.Package, v.Version)
		}
		if locked := lock.Packages["node_modules/"+v.Package].Version; locked != v.Version {
			t.Errorf("%s has version %s, but package-lock.json has %s", v.File, v.Version, locked)
		}
		if v.License != "MIT" && v.License != "Apache-2.0" {
			t.Errorf("%s has license %q, want MIT or Apache-2.0", v.Package, v.License)
		}
		license := "web/vendor/LICENSE." + strings.ReplaceAll(strings.TrimPrefix(v.Package, "@"), "/", "-")
		if _, err := os.Stat(license); err != nil {
			t.Error(err)
		}
	}
	for name := range Load().assetsByPath {
		if file, ok := strings.CutPrefix(name, "vendor/"); ok && !known[file] {
			t.Errorf("%s is not in vendor.json", name)
		}
	}
}

// TestImportsResolve checks that every imported module exists. Otherwise, a missing file would go
// unnoticed until a user opened the page that imports it.
func TestImportsResolve(t *testing.T) {
	s := Load()
	imports := regexp.MustCompile(`(?:^|[^"\w.])(?:from|import)\s*\(?["']([\w@./-]+)["']`)
	statements := regexp.MustCompile(`(?m)^(?:import|export) .* from ["'](.+)["']`)
	typeImports := regexp.MustCompile(`/\*\* @import .*`) // only the type checker loads these
	for name, a := range s.assetsByPath {
		find := imports
		if path.Dir(name) == "vendor/lazy" {
			find = statements // comments in these vendored files contain example imports, so match only whole import statements
		}
		for _, m := range find.FindAllSubmatch(typeImports.ReplaceAll(a.uncompressed, nil), -1) {
			if to := path.Join(path.Dir(name), string(m[1])); s.assetsByPath[to] == nil || !strings.HasPrefix(string(m[1]), ".") {
				t.Errorf("%s imports %s, which is not a relative path to an embedded file", name, m[1])
			}
		}
	}
}

// TestBundleSizeLimit checks the compressed size of the dashboard, excluding lazily loaded files.
func TestBundleSizeLimit(t *testing.T) {
	const maxBytes = 368 << 10
	size := len(Load().indexPage.gzipped())
	for name, a := range Load().assetsByPath {
		if path.Dir(name) != "vendor/lazy" {
			size += len(a.gzipped())
		}
	}
	t.Logf("compressed size: %d bytes", size)
	if size > maxBytes {
		t.Errorf("compressed size is %d bytes, want at most %d", size, maxBytes)
	}
}

func get(serve func(w http.ResponseWriter, r *http.Request), headers ...string) *http.Response {
	r := httptest.NewRequest(http.MethodGet, "/", http.NoBody)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	serve(w, r)
	return w.Result()
}

func readBody(t *testing.T, r io.Reader) string {
	t.Helper()
	b, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestServeIndexPage(t *testing.T) {
	s := Load()
	r := get(s.ServeIndexPage)
	page := readBody(t, r.Body)
	for _, m := range regexp.MustCompile(`(?:href|src)="([^"]+)"`).FindAllStringSubmatch(page, -1) {
		name, hasPrefix := strings.CutPrefix("/"+m[1], AssetPrefix+s.contentHash+"/")
		if m[1] != "docs" && (!hasPrefix || s.assetsByPath[name] == nil) {
			t.Errorf("the page references %s, which does not exist", m[1])
		}
	}
	if regexp.MustCompile(`<script[^>]*>[^<]|<style|\son[a-z]+=|\sstyle=`).MatchString(page) {
		t.Error("the page has inline script or style, which its Content-Security-Policy forbids")
	}
	if policy := r.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "script-src 'self';") || strings.Contains(policy, "unsafe") {
		t.Errorf("got Content-Security-Policy %q, want script-src 'self' and no unsafe sources", policy)
	}
	if again := get(s.ServeIndexPage, "If-None-Match", r.Header.Get("ETag")); again.StatusCode != http.StatusNotModified || readBody(t, again.Body) != "" {
		t.Errorf("request with a matching ETag: got status %d, want 304 with an empty body", again.StatusCode)
	}
}

func TestServeAsset(t *testing.T) {
	s := Load()
	file := func(version, name string) func(w http.ResponseWriter, r *http.Request) {
		return func(w http.ResponseWriter, r *http.Request) {
			if !s.ServeAsset(w, r, version, name) {
				t.Errorf("asset %s not found", name)
			}
		}
	}
	plain := get(file(s.contentHash, "style.css"))
	packed := get(file(s.contentHash, "style.css"), "Accept-Encoding", "br, gzip")
	z, err := gzip.NewReader(packed.Body)
	if err != nil {
		t.Fatal(err)
	}
	if want := readBody(t, plain.Body); want == "" || readBody(t, z) != want {
		t.Error("the decompressed file differs from the uncompressed file")
	}
	if !strings.Contains(packed.Header.Get("Cache-Control"), "immutable") {
		t.Error("Cache-Control for the current version does not include immutable")
	}
	if other := get(file("0123", "style.css"), "Accept-Encoding", "gzip;q=0"); other.Header.Get("Cache-Control") != "no-store" || other.Header.Get("Content-Encoding") != "" {
		t.Errorf("got headers %v for another version with gzip;q=0, want no-store and no Content-Encoding", other.Header)
	}
	for _, name := range []string{"", "index.html", "../dashboard.go", "lib", "vendor/vendor.json", "vendor/preact.d.mts"} {
		if s.ServeAsset(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", http.NoBody), s.contentHash, name) {
			t.Errorf("ServeAsset(%q) = true, want false", name)
		}
	}
}

func TestLoadRejectsUnknownFileType(t *testing.T) {
	if _, err := newAsset("a.exe", nil); err == nil {
		t.Error("newAsset accepted a file with an unknown extension")
	}
	if _, err := loadSite(fs.FS(os.DirFS(t.TempDir()))); err == nil {
		t.Error("loadSite accepted an empty directory")
	}
}
