package cli

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// registerUnsetFlag adds --unset to a command that uses keepOmittedFields.
func registerUnsetFlag(cmd *cobra.Command) {
	cmd.Flags().StringSlice("unset", nil, "comma-separated `names` of flags whose stored values to remove")
}

// keepOmittedFields returns the definition that cmd's flags give, with the stored value in each field
// that neither a flag nor --unset names. A field's flag has its JSON name, or the singular of it.
func keepOmittedFields[Spec any](cmd *cobra.Command, given, stored Spec) (Spec, error) {
	flags := cmd.Flags()
	unset, _ := flags.GetStringSlice("unset") // registerUnsetFlag has added the flag

	var names []string
	for field, value := range reflect.ValueOf(&given).Elem().Fields() {
		name := strings.ReplaceAll(jsonscan.TagName(field), "_", "-")
		if flags.Lookup(name) == nil {
			name = strings.TrimSuffix(name, "s")
		}
		names = append(names, name)
		if value.IsZero() && !flags.Changed(name) && !slices.Contains(unset, name) {
			value.Set(reflect.ValueOf(stored).FieldByIndex(field.Index))
		}
	}

	for _, name := range unset {
		if !slices.Contains(names, name) {
			return given, exit.Usagef("--unset cannot remove %q; use one of %s", name, strings.Join(names, ", "))
		}
	}
	return given, nil
}

// maxSaveTries limits the tries of retryOnConflict.
const maxSaveTries = 10

// retryOnConflict calls save, which reads a resource and writes it conditionally, until no other client
// changes the resource in between.
func retryOnConflict(save func() error) (err error) {
	for range maxSaveTries {
		err = save()
		if !hasStatus(err, http.StatusPreconditionFailed) {
			break
		}
	}
	return err
}

// ifUnchanged makes a write conditional on the revision that was read. Zero means that the resource did not exist.
func ifUnchanged(rev uint64) client.Precondition {
	return client.Precondition{Revision: rev, Absent: rev == 0}
}

// orZero returns an empty resource instead of the error that it does not exist.
func orZero[Resource any](r *Resource, err error) (*Resource, error) {
	if hasStatus(err, http.StatusNotFound) {
		return new(Resource), nil
	}
	return r, err
}
