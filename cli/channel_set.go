package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/flagtypes"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/model/channel"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// channelFlags holds the flags of "orrery channel set".
type channelFlags struct {
	spec                                  job.ChannelSpec
	urlFile, passwordFile, routingKeyFile string
	generateKey                           bool
}

func newChannelSetCmd(a *app) *cobra.Command {
	var f channelFlags
	var keepDefinition bool
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Create or update a channel",
		Long: `Create or update a channel. Values that you do not specify are unchanged, unless you change
the type. Pending deliveries use the new definition.

Credentials are stored as secrets with names such as CHANNEL_OPS_URL, which requires the
admin role. An operator can refer to existing secrets with the flags that end in -secret.`,
		Example: `  orrery channel set ops --type slack --url-file slack-url.txt
  orrery channel set pager --type pagerduty --routing-key-file key.txt
  orrery channel set hook --type webhook --url https://example.com/hook --generate-signing-key
  orrery channel set team --type email --smtp smtp.example.com:587 --username orrery \
    --password-file password.txt --from orrery@example.com --to ops@example.com`,
		Args: func(_ *cobra.Command, args []string) error {
			// The error does not quote the arguments, which may include a URL.
			if problem := job.ValidateChannelName(strings.Join(args, " ")); problem != "" {
				return exit.Usagef("specify one channel name, which %s", problem)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if keepDefinition {
				return a.resaveChannel(cmd, args[0], &f)
			}
			return a.setChannel(cmd, args[0], &f)
		},
	}

	flags := cmd.Flags()
	flagtypes.RegisterEnum(cmd, &f.spec.Type, "type", "a channel type",
		[]string{job.ChannelWebhook, job.ChannelSlack, job.ChannelTeams, job.ChannelPagerDuty, job.ChannelEmail},
		"the channel's `type`: webhook, slack, teams, pagerduty or email")
	flags.StringVar(&f.spec.URL, "url", "", "`URL` to post to; stored as a secret for Slack and Teams, and otherwise visible to viewers")
	flags.StringVar(&f.urlFile, "url-file", "", "`file` with a URL to store as a secret, or - for standard input")
	flags.StringVar(&f.spec.URLSecret, "url-secret", "", "`name` of an existing secret that holds the URL")
	flags.BoolVar(&f.generateKey, "generate-signing-key", false, "sign webhooks with a new key, and print the key once")
	flags.StringVar(&f.spec.SigningSecret, "signing-secret", "", "`name` of an existing secret that holds the signing key")
	flags.StringVar(&f.routingKeyFile, "routing-key-file", "",
		"`file` with a PagerDuty integration key to store as a secret, or - for standard input")
	flags.StringVar(&f.spec.RoutingKeySecret, "routing-key-secret", "", "`name` of an existing secret that holds the PagerDuty integration key")
	flags.StringVar(&f.spec.SMTP, "smtp", "", "the mail server's `host:port`")
	flags.StringVar(&f.spec.TLS, "tls", "",
		"SMTP encryption `mode`: starttls, implicit or none (default: implicit for port 465, otherwise starttls)")
	flags.StringVar(&f.spec.Username, "username", "", "SMTP user `name`")
	flags.StringVar(&f.passwordFile, "password-file", "", "`file` with an SMTP password to store as a secret, or - for standard input")
	flags.StringVar(&f.spec.PasswordSecret, "password-secret", "", "`name` of an existing secret that holds the SMTP password")
	flags.StringVar(&f.spec.From, "from", "", "the sender's email `address`")
	flags.StringSliceVar(&f.spec.To, "to", nil, "the recipients' email `addresses`")
	flags.BoolVar(&keepDefinition, "keep-definition", false, "save the existing channel again, unchanged, as your identity")
	registerUnsetFlag(cmd)

	cmd.MarkFlagsMutuallyExclusive("url", "url-file", "url-secret")
	cmd.MarkFlagsMutuallyExclusive("generate-signing-key", "signing-secret")
	cmd.MarkFlagsMutuallyExclusive("keep-definition", "unset")
	cmd.MarkFlagsMutuallyExclusive("password-file", "password-secret")
	cmd.MarkFlagsMutuallyExclusive("routing-key-file", "routing-key-secret")
	return cmd
}

// resaveChannel implements --keep-definition: it saves an existing channel again under the caller's identity.
func (a *app) resaveChannel(cmd *cobra.Command, name string, f *channelFlags) error {
	if hasOtherFlags := !reflect.DeepEqual(f, &channelFlags{}); hasOtherFlags {
		return exit.Usagef("--keep-definition cannot be combined with flags that define the channel")
	}

	old, err := a.client.Channels.Get(cmd.Context(), name)
	if err != nil {
		return err
	}
	a.out.PrintfUnlessJSON("destination: %s\n", output.Sanitize(channelDestination(old)))
	return a.setChannel(cmd, name, f)
}

// mergeChannel returns the definition that results from applying the flags to the stored one.
func mergeChannel(cmd *cobra.Command, given, stored job.ChannelSpec) (job.ChannelSpec, error) {
	if given.Type != stored.Type {
		stored = job.ChannelSpec{}
	}
	if given.URL != "" || given.URLSecret != "" { // either field replaces the other
		stored.URL = ""
		stored.URLSecret = ""
	}
	return keepOmittedFields(cmd, given, stored)
}

// setChannel stores the credentials from the flags as secrets, and then saves a channel that refers to them.
func (a *app) setChannel(cmd *cobra.Command, name string, f *channelFlags) error {
	ctx := cmd.Context()
	old, err := orZero(a.client.Channels.Get(ctx, name))
	if err != nil {
		return err
	}
	f.spec.Type = cmp.Or(f.spec.Type, old.Type)
	secrets, err := a.readChannelCredentials(name, f)
	if err != nil {
		return err
	}
	merged, err := mergeChannel(cmd, f.spec, old.ChannelSpec)
	if err != nil {
		return err
	}

	// Validate first, so that a mistake does not overwrite the secrets of a working channel.
	spec := model.ChannelSpec(merged)
	if errs := channel.Validate(&spec); len(errs) > 0 {
		// Convert the error's JSON pointer, such as /url_secret, to the name of a flag, such as --url-secret.
		field, _, _ := strings.Cut(errs[0].Pointer[1:], "/")
		return exit.Usagef("--%s %s", strings.ReplaceAll(field, "_", "-"), channelErrorToFlags.Replace(errs[0].Detail))
	}
	if len(secrets) > 0 {
		if err := a.checkChannelAddress(ctx, name, &merged, secrets); err != nil {
			return err
		}
		if err := a.checkSecretsUnshared(ctx, name, secrets); err != nil {
			return err
		}
	}

	for _, secretName := range spec.SecretNames() {
		if value, ok := secrets[secretName]; ok {
			if _, err := a.client.Secrets.Put(ctx, secretName, value); err != nil {
				return wrapf(err, "storing secret %s", secretName)
			}
			a.out.PrintfUnlessJSON("secret %s set\n", secretName)
		}
	}

	// Print a new signing key before saving the channel. The key is already stored, so an existing channel
	// may sign with it even if the next request fails, and the user would have no other way to learn it.
	result := map[string]string{"name": name}
	if f.generateKey {
		result["signing_key"] = secrets[spec.SigningSecret]
		a.out.PrintfUnlessJSON("signing key (shown only once): %s\n", result["signing_key"])
	}

	err = retryOnConflict(func() error {
		old, err := orZero(a.client.Channels.Get(ctx, name))
		if err != nil {
			return err
		}
		merged, _ := mergeChannel(cmd, f.spec, old.ChannelSpec) // the flags are valid
		_, err = a.client.Channels.PutIf(ctx, name, merged, ifUnchanged(old.Rev))
		return err
	})
	if err != nil {
		return err
	}

	defer a.warnIfChannelUnused(ctx, name) // deferred so that the warning appears below the result
	return a.out.PrintResult(result, "channel %s set\n", name)
}

// checkChannelAddress returns an error if the node would reject the channel's address.
//
// The check must run before the new secrets are stored, and a dry run of the channel itself would need
// those secrets. It therefore dry-runs a stand-in channel that has the same host and port but needs none of them.
func (a *app) checkChannelAddress(ctx context.Context, name string, spec *job.ChannelSpec, newSecrets map[string]string) error {
	address := spec.SMTP
	if u, problem := channel.ParseURL(cmp.Or(spec.URL, newSecrets[spec.URLSecret])); problem == "" {
		port := "443"
		if u.Scheme == "http" {
			port = "80"
		}
		address = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
	}

	var standIn map[string]any
	switch {
	case address != "":
		// The stand-in is an email channel, because no other type accepts every host without a secret.
		standIn = map[string]any{
			"name": name, "type": job.ChannelEmail, "smtp": address, "from": "a@example.com", "to": []string{"a@example.com"},
		}
	case spec.URLSecret != "":
		// The URL is in an existing secret, which only the node can read.
		standIn = map[string]any{"name": name, "type": job.ChannelWebhook, "url_secret": spec.URLSecret}
	default:
		// A PagerDuty channel without a URL posts to PagerDuty's own address, which needs no check.
		return nil
	}

	content, _ := json.Marshal(standIn) // cannot fail for strings
	files := []api.ResourceFile{{Path: "channel.json", Content: string(content)}}
	_, err := a.client.Resources.Apply(ctx, api.ApplyRequest{Files: files, DefaultKind: "channel", DryRun: true})
	if e, ok := errors.AsType[*client.Error](err); ok && e.Code == client.CodeInvalidResources && len(e.Errors) > 0 {
		// Report only the detail. The full error names channel.json, a file that the user never wrote.
		return exit.Failuref("", "%s", e.Errors[0].Detail)
	}
	return err
}

// checkSecretsUnshared rejects new values for secrets that another channel uses, because they would redirect
// its messages too.
func (a *app) checkSecretsUnshared(ctx context.Context, name string, secrets map[string]string) error {
	channels, err := a.client.Channels.List(ctx)
	for _, other := range channels {
		spec := model.ChannelSpec(other.ChannelSpec)
		for _, secretName := range spec.SecretNames() {
			if _, isChanged := secrets[secretName]; isChanged && other.Name != name {
				return exit.Failuref("give that channel its own secret, or change both with "+a.command("secret set %s", secretName),
					"channel %s also uses the secret %s", other.Name, secretName)
			}
		}
	}
	return err
}

// channelErrorToFlags rewords a validation error, which names fields of the API, in terms of flags.
var channelErrorToFlags = strings.NewReplacer(
	"is required for PagerDuty", "or --routing-key-file is required",
	"url_secret", "--url-secret",
	"store the URL in a secret", "use --url-file",
	"is required, because", "or --url-file is required, because")

// readChannelCredentials returns the secrets to store, by name, and adds their names to f.spec.
func (a *app) readChannelCredentials(channelName string, f *channelFlags) (_ map[string]string, err error) {
	secrets := map[string]string{}
	addSecret := func(suffix, value string) (name string) {
		name = "CHANNEL_" + strings.ToUpper(strings.ReplaceAll(channelName, "-", "_")) + "_" + suffix
		secrets[name] = value
		return name
	}

	spec := &f.spec
	if f.urlFile != "" {
		spec.URL, err = a.readSecretValue(f.urlFile)
		if err != nil {
			return nil, err
		}
	}
	urlIsCredential := spec.Type == job.ChannelSlack || spec.Type == job.ChannelTeams
	storesURL := f.urlFile != "" || (spec.URL != "" && urlIsCredential)
	if storesURL {
		url := strings.TrimSpace(spec.URL)
		if _, problem := channel.ParseURL(url); problem != "" {
			return nil, exit.Usagef("the channel's address %s", problem)
		}
		spec.URL = ""
		spec.URLSecret = addSecret("URL", url)
	}

	if f.passwordFile != "" {
		password, err := a.readSecretValue(f.passwordFile)
		if err != nil {
			return nil, err
		}
		spec.PasswordSecret = addSecret("PASSWORD", password)
	}
	if f.routingKeyFile != "" {
		key, err := a.readSecretValue(f.routingKeyFile)
		if err != nil {
			return nil, err
		}
		spec.RoutingKeySecret = addSecret("ROUTING_KEY", key)
	}

	if f.generateKey {
		key := make([]byte, 32)
		_, _ = rand.Read(key)
		spec.SigningSecret = addSecret("KEY", "whsec_"+base64.StdEncoding.EncodeToString(key))
	}
	return secrets, nil
}
