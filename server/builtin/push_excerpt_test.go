package builtin

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/orrery-io/orrery/internal/auth/secret"
)

func TestPlainWordsInPushCredentialsAreNotMasked(t *testing.T) {
	target := &url.URL{RawQuery: "queue=orders&token=x8Kq2mZp41"}
	masker := newCredentialMasker(target, http.Header{"Cookie": {"session=Zk81hQpw0s"}, "X-Key": {"letmein"}}, nil)
	got := masker.Text("orders session x8Kq2mZp41 Zk81hQpw0s letmein", secret.Edges{})
	if want := "orders session *** *** ***"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
