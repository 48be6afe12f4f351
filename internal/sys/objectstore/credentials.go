package objectstore

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	ini "gopkg.in/ini.v1"
)

var errCredentials = errors.New("cannot get AWS credentials")

// credentialSource uses the first source that is configured: the environment, a profile or a role.
// The MinIO client's own chain is not used, because it ignores a source's error and continues with the next
// source, which may be another identity.
type credentialSource struct {
	role    credentials.Provider
	current credentials.Provider
}

func (s *credentialSource) IsExpired() bool { return s.current == nil || s.current.IsExpired() }

func (s *credentialSource) Retrieve() (credentials.Value, error) {
	return s.RetrieveWithCredContext(nil)
}

func (s *credentialSource) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	s.current = nil
	provider, description, err := s.choose()
	if err != nil {
		return credentials.Value{}, fmt.Errorf("%w: %s", errCredentials, err.Error())
	}

	value, err := provider.RetrieveWithCredContext(cc)
	if err == nil && (value.AccessKeyID == "" || value.SecretAccessKey == "") {
		err = errors.New("the access key ID or the secret access key is missing")
	}
	if err != nil {
		// Do not wrap err. If a token file is missing, callers would see fs.ErrNotExist and conclude that the
		// object is missing.
		return value, fmt.Errorf("%w from %s: %s", errCredentials, description, err.Error())
	}

	s.current = provider
	return value, nil
}

// choose returns the first source that is configured, and a description of it for error messages.
func (s *credentialSource) choose() (_ credentials.Provider, description string, _ error) {
	if os.Getenv("AWS_ACCESS_KEY_ID") != "" || os.Getenv("AWS_SECRET_ACCESS_KEY") != "" {
		return &credentials.EnvAWS{}, "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", nil
	}

	name := cmp.Or(os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE"), "default")
	profile, err := readProfile(name)
	if err != nil {
		return nil, "", err
	}
	if err := checkProfile(name, profile); err != nil {
		return nil, "", err
	}

	for key := range profile {
		suppliesKeys := strings.Contains(key, "access_key") || strings.HasPrefix(key, "sso_") || key == "credential_process"
		if suppliesKeys {
			return &credentials.FileAWSCredentials{Profile: name}, fmt.Sprintf("the profile %q", name), nil
		}
	}
	return s.role, "an IAM role (to use keys instead, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE)", nil
}

// checkProfile rejects the settings that select an identity or a server, and that the client would ignore.
func checkProfile(name string, profile map[string]string) error {
	for _, key := range []string{"role_arn", "source_profile", "credential_source", "web_identity_token_file", "login_session"} {
		if profile[key] != "" {
			return fmt.Errorf("the profile %q uses %s, which Orrery does not support; set AWS_PROFILE to a new profile with "+
				"`credential_process = aws configure export-credentials --profile %[1]s`", name, key)
		}
	}

	if cmp.Or(profile["endpoint_url"], profile["services"]) != "" && configuredEndpoint() == "" {
		return fmt.Errorf("the profile %q sets an endpoint, which Orrery reads only from the environment; set AWS_ENDPOINT_URL", name)
	}
	return nil
}

// readProfile merges a profile's settings from both shared files. Only the default profile may be missing.
func readProfile(name string) (map[string]string, error) {
	home, _ := os.UserHomeDir()
	profile := map[string]string{}
	found := name == "default"
	var paths []string
	files := []struct{ variable, base string }{{"AWS_CONFIG_FILE", "config"}, {"AWS_SHARED_CREDENTIALS_FILE", "credentials"}}

	for _, file := range files {
		path := cmp.Or(os.Getenv(file.variable), filepath.Join(cmp.Or(home, "/"), ".aws", file.base))
		paths = append(paths, path)
		// A file at the default location is optional, but one that the environment names must be readable.
		if _, err := os.Stat(path); err != nil && os.Getenv(file.variable) == "" {
			continue
		}

		text, err := textfile.Read(path, textfile.MaxBytes)
		if err != nil {
			return nil, fmt.Errorf("%w; check the file and %s", err, file.variable)
		}
		parsed, err := ini.Load(text)
		if err != nil {
			return nil, fmt.Errorf("%s has a syntax error", path) // err quotes the line, which may hold a key
		}

		for _, section := range parsed.Sections() {
			if strings.TrimPrefix(section.Name(), "profile ") == name {
				found = true
				maps.Copy(profile, section.KeysHash())
			}
		}
	}

	if !found {
		return nil, fmt.Errorf("the profile %q is not in %s; correct or unset AWS_PROFILE", name, strings.Join(paths, " or "))
	}
	return profile, nil
}
