package cli

import (
	"context"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/spf13/cobra"
)

func completeIdentities(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return collectCompletions(c.Identities(ctx), func(x *job.Identity) cobra.Completion { return x.Name })
}

func completeTokens(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return collectCompletions(c.Tokens(ctx, ""), func(x *job.Token) cobra.Completion { return cobra.CompletionWithDesc(x.ID, x.Identity) })
}

func completeJoinTokens(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return collectCompletions(c.JoinTokens(ctx), func(x *job.JoinToken) cobra.Completion { return x.ID })
}

func completeEnrollments(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return collectCompletions(c.Enrollments(ctx), func(x *job.Enrollment) cobra.Completion { return cobra.CompletionWithDesc(x.Agent, x.State) })
}

func completeChannels(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return collectCompletions(output.SliceSeq(c.Channels(ctx)), func(x *job.Channel) cobra.Completion { return cobra.CompletionWithDesc(x.Name, x.Type) })
}

func completeSecrets(ctx context.Context, c *client.Client, _ string) ([]cobra.Completion, error) {
	return collectCompletions(output.SliceSeq(c.Secrets(ctx)), func(x *job.Secret) cobra.Completion { return x.Name })
}

func completePermissions(context.Context, *client.Client, string) ([]cobra.Completion, error) {
	return stateNames(access.Permissions()), nil
}

func (a *app) completeContexts(context.Context, *client.Client, string) ([]cobra.Completion, error) {
	all, err := a.loadContexts()
	return slices.Sorted(maps.Keys(all.Contexts)), err
}
