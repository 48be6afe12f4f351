//go:build !unix

package cli

import "errors"

func reexec() error { return errors.New("whatever has started the agent must do that here") }
