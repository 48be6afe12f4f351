package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"time"

	"github.com/orrery-io/orrery/internal/selector"
)

// versionCheckTimeout is how long a program has to say its version.
const versionCheckTimeout = 30 * time.Second

// rejectDowngrade returns an error for a program that is an older version of this one, or does not say which
// it is. A build without a version is neither older nor newer.
func rejectDowngrade(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, versionCheckTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, path, "version", "--json").Output()
	var v struct {
		Version string `json:"version"`
	}
	if err == nil {
		err = json.Unmarshal(out, &v)
	}
	if err != nil {
		return fmt.Errorf("it does not say which version it is: %w", err)
	}
	if mine := version(); mine != "devel" && v.Version != "devel" && selector.CompareVersions(v.Version, mine) < 0 {
		return fmt.Errorf("version %s is older than %s, which runs", v.Version, mine)
	}
	return nil
}
