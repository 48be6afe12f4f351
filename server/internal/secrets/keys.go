package secrets

import (
	"context"
	"path/filepath"

	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/server/internal/configerr"
)

// loadKeys reads the secrets key file, if there is one, and registers it for reloading.
func (s *Secrets) loadKeys(ctx context.Context) (err error) {
	path := s.cfg.SecretsKeyFile
	if path == "" {
		return nil
	}

	relative, err := filepath.Rel(resolvePath(s.cfg.DataDir), resolvePath(path))
	if err == nil && filepath.IsLocal(relative) {
		return configerr.Errorf("the secrets key file %s is in the data directory, so a copy of that directory would reveal the secrets; move the file elsewhere", path)
	}

	s.Keys, err = secret.Load(path, s.cfg.CreateSecretsKey)
	if err != nil {
		if s.cfg.CreateSecretsKey { // nobody asked for this file, and its directory may be read-only
			s.cfg.Log.InfoContext(ctx, "secrets are disabled; to enable them, set --secrets-key-file", obs.Err(err))
			return nil
		}
		return configerr.Errorf("%v", err)
	}

	s.warnIfWorldAccessible(ctx, "the secrets key file", path)
	s.cfg.Reloader.Add("secrets key file", s.Keys.Reload, path)
	return nil
}

// resolvePath makes a path absolute and resolves its symbolic links, as far as possible.
func resolvePath(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}
