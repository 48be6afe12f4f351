//go:build !linux

package builtin

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/internal/payloads"
)

type container struct{ dir string }

func newContainer(context.Context) (*container, error) {
	return nil, errors.New(`"image" needs an agent on Linux; send the job to one, or remove the field`)
}

func (*container) remove() {}

func (*execHandler) runInContainer(context.Context, *payloads.Exec, *execProcess) error {
	return errors.ErrUnsupported
}
