package objectstore

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/internal/shared/nettest"
)

func TestUnusableProfileSendsNoRequest(t *testing.T) {
	const keys = "aws_access_key_id=test-key\naws_secret_access_key=test-key\n"
	for _, c := range []struct{ profile, config, want string }{
		{"typo", "[default]\n" + keys, `"typo" is not in`},
		{"ops", "[profile ops]\nrole_arn=arn\nsource_profile=default\n[default]\n" + keys, "uses role_arn"},
		{"", "[default]\nrole_arn=arn\n" + keys, "uses role_arn"},
		{"", "[default]\nlogin_session=arn", "uses login_session"},
		{"ops", "[profile ops]\nsso_session=s\nsso_account_id=1\nsso_role_name=r", "aws sso login"},
		{"", "[default]\ncredential_process=/missing/program now", "/missing/program"},
		{"", "[default]\naws_access_key_id=test-key", "must both be set"},
		{"", "[default]\naws_secret_access_key test-key", "syntax error"},
		{"", "[default]\nendpoint_url=http://storage\n" + keys, "set AWS_ENDPOINT_URL"},
	} {
		s := fakeBucket(t, nettest.New(1), func(http.ResponseWriter, *http.Request) { t.Errorf("%q: a request was sent", c.config) })
		file := filepath.Join(t.TempDir(), "config")
		must(t, os.WriteFile(file, []byte(c.config), 0o600))
		t.Setenv("HOME", t.TempDir())
		for name, value := range map[string]string{
			"ACCESS_KEY_ID": "", "SECRET_ACCESS_KEY": "", "SHARED_CREDENTIALS_FILE": "", "ENDPOINT_URL": "", "DEFAULT_PROFILE": "",
			"PROFILE": c.profile, "CONFIG_FILE": file,
		} {
			t.Setenv("AWS_"+name, value)
		}
		_, err := s.Get(t.Context(), "base")
		wantError(t, err, c.want)
	}
}
