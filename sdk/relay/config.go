package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/outbox"
	"github.com/spf13/pflag"
)

// rejectedSuffix turns the name of a source into the default name for its invalid messages.
const rejectedSuffix = ".rejected"

// config holds the flags, whose help text describes the fields.
type config struct {
	newConnector  func(*config) (connector, error)
	endpoint      endpoint
	name          string // the table, stream, queue or topic
	rejected      string
	group         string
	field         string
	fromBeginning bool
	batchSize     int
	claimTimeout  time.Duration
	format        format
	cluster       client.Config
	healthAddr    string
	// limitsDeliveries is set if the source may drop a message that it has delivered too often.
	limitsDeliveries bool
}

// parseConfig reads the flags and the environment. Its errors do not quote positional arguments,
// because a misplaced URL may contain a password.
func parseConfig(command string, args []string) (*config, error) {
	cfg := &config{}
	flags := pflag.NewFlagSet(command, pflag.ContinueOnError)
	flags.SortFlags = false
	flags.Usage = func() {
		fmt.Printf("Usage: orrery-relay %s [flags]\n\n%s", command, flags.FlagUsagesWrapped(110))
	}

	nameFlag := cfg.addSourceFlags(flags, command)
	if nameFlag == "" {
		return nil, errors.New("the first argument must be postgres, redis, rabbitmq, kafka or schema; see --help")
	}
	if command != "schema" {
		cfg.addRelayFlags(flags)
	}

	// The relay's own flags are read from ORRERY_RELAY_* variables. The cluster's flags get the shorter
	// prefix ORRERY_, so they must be added after the other flags have been named.
	variables := map[*pflag.Flag]string{}
	nameVariables(flags, "ORRERY_RELAY_", variables)
	if command != "schema" {
		cfg.addClusterFlags(flags)
		nameVariables(flags, "ORRERY_", variables)
	}

	if err := parseFlags(flags, args, variables); err != nil {
		return nil, err
	}
	if flags.NArg() > 0 {
		return nil, errors.New("unexpected argument after the command; use flags such as --url (see --help)")
	}

	if command == "schema" {
		return cfg, nil
	}
	if cfg.rejected == "" {
		cfg.rejected = cfg.name + rejectedSuffix
	}
	return cfg, cfg.validate(flags, nameFlag)
}

// parseFlags parses args, and then sets each omitted flag from its environment variable.
func parseFlags(flags *pflag.FlagSet, args []string, variables map[*pflag.Flag]string) error {
	if err := flags.Parse(args); err != nil {
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedShortnames() != "" {
			// pflag's error would quote the flag's value.
			return errors.New("flags must start with two dashes, as in --url; see --help")
		}
		return err
	}

	for flag, variable := range variables {
		value := os.Getenv(variable)
		if value == "" || flag.Changed {
			continue
		}
		if err := flag.Value.Set(value); err != nil {
			return fmt.Errorf("invalid %s: %w", variable, err)
		}
	}
	return nil
}

// nameVariables assigns an environment variable to each flag that has none yet.
func nameVariables(flags *pflag.FlagSet, prefix string, variables map[*pflag.Flag]string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if variables[f] == "" {
			variables[f] = prefix + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
			f.Usage += " [$" + variables[f] + "]"
		}
	})
}

// addSourceFlags adds the flags of the command's source and selects its connector. It returns the name of
// the flag that sets c.name, or "" if the command is unknown.
func (c *config) addSourceFlags(flags *pflag.FlagSet, command string) (nameFlag string) {
	switch command {
	case "postgres":
		c.newConnector = postgresConnector
		flags.StringVar(&c.endpoint.url, "url", "",
			"postgres://USER:PASSWORD@HOST/DATABASE?sslmode=verify-full; the PG* variables also apply")
		c.addClaimFlag(flags)
		fallthrough
	case "schema":
		flags.StringVar(&c.name, "table", outbox.DefaultTable, "the outbox table, optionally with a schema")
		return "table"
	case "redis":
		c.newConnector = redisConnector
		nameFlag = "stream"
		c.addBrokerFlags(flags, nameFlag, "redis://USER:PASSWORD@HOST:6379/DB, or rediss:// for TLS")
		c.addGroupFlags(flags)
		flags.StringVar(&c.field, "field", "job", "the entry field that holds the message, or * for a JSON object of all fields")
	case "rabbitmq":
		c.newConnector = rabbitConnector
		c.limitsDeliveries = true
		nameFlag = "queue"
		c.addBrokerFlags(flags, nameFlag, "amqp://USER:PASSWORD@HOST:5672/VHOST, or amqps:// for TLS")
		flags.BoolVar(&c.format.allowMissingID, "allow-missing-id", false,
			"accept messages without a message_id, although a redelivery then creates a second job")
		flags.StringVar(&c.format.keyScope, "key-scope", "",
			"a permanent name for this broker, if another broker has the same queue and message IDs")
	case "kafka":
		c.newConnector = kafkaConnector
		nameFlag = "topic"
		c.addBrokerFlags(flags, nameFlag, "kafka://USER:PASSWORD@HOST:9092?sasl=scram-sha-512&broker=HOST2:9092, or kafkas:// for TLS")
		c.addGroupFlags(flags)
		flags.BoolVar(&c.fromBeginning, "from-beginning", false,
			"start at the oldest record if the group has no offset, although records older than a day may get a second job")
	}
	return nameFlag
}

func (c *config) addBrokerFlags(flags *pflag.FlagSet, noun, urlUsage string) {
	flags.StringVar(&c.endpoint.url, "url", "", urlUsage)
	flags.StringVar(&c.name, noun, "", "the "+noun+" to read")
	flags.StringVar(&c.rejected, "rejected", "", "the "+noun+" for invalid messages (default "+strings.ToUpper(noun)+rejectedSuffix+")")
	flags.StringVar(&c.endpoint.caFile, "source-ca-file", "", "PEM file with the CAs that verify the broker (default: the system's)")
	flags.StringVar(&c.endpoint.certFile, "source-cert-file", "", "PEM file with a client certificate for the broker")
	flags.StringVar(&c.endpoint.keyFile, "source-key-file", "", "PEM file with the client certificate's key")
}

func (c *config) addGroupFlags(flags *pflag.FlagSet) {
	flags.StringVar(&c.group, "group", "orrery-relay", "the consumer group that the relays share")
	c.addClaimFlag(flags)
}

func (c *config) addClaimFlag(flags *pflag.FlagSet) {
	flags.DurationVar(&c.claimTimeout, "claim-timeout", 30*time.Second, "how long until a crashed relay's messages are delivered again")
}

func (c *config) addRelayFlags(flags *pflag.FlagSet) {
	flags.StringVar(&c.format.jobType, "type", "", "treat each message as the JSON payload of a job of this type")
	flags.BoolVar(&c.format.binary, "binary", false, "with --type, treat each message as a binary payload")
	flags.BoolVar(&c.format.allowMerging, "allow-merging", false,
		"accept messages with unique, debounce or collect, although they can take effect twice or out of order")
	flags.IntVar(&c.batchSize, "batch-size", 200, "the maximum number of messages to fetch at a time")
	flags.StringVar(&c.healthAddr, "health", "", "serve GET /healthz at this `address`, such as 127.0.0.1:7790")
}

func (c *config) addClusterFlags(flags *pflag.FlagSet) {
	flags.StringSliceVar(&c.cluster.Addrs, "addr", []string{client.DefaultAddr}, "the Orrery nodes, separated by commas")
	flags.StringVar(&c.cluster.Namespace, "namespace", "default", "the namespace of the jobs")
	flags.StringVar(&c.cluster.Token, "token", "", "the Orrery token")
	flags.StringVar(&c.cluster.TokenFile, "token-file", "", "a file that contains the Orrery token")
	flags.StringVar(&c.cluster.CAFile, "ca-file", "", "PEM file with the CAs that verify the nodes")
	flags.StringSliceVar(&c.cluster.Pins, "pin", nil, "the accepted public keys of the nodes, as sha256/...")
	flags.BoolVar(&c.cluster.Insecure, "insecure", false, "allow sending the token to another machine over plain HTTP")
}

func (c *config) validate(flags *pflag.FlagSet, nameFlag string) error {
	jobType := c.format.jobType
	switch {
	case c.endpoint.url == "":
		return errors.New("the source's address is missing; set --url or ORRERY_RELAY_URL")
	case c.name == "":
		return fmt.Errorf("--%s is required", nameFlag)
	case c.rejected == c.name:
		return fmt.Errorf("--rejected must differ from --%s", nameFlag)
	case c.batchSize < 1 || c.batchSize > job.MaxBatchJobs:
		return fmt.Errorf("--batch-size is %d; it must be from 1 to %d", c.batchSize, job.MaxBatchJobs)
	case flags.Lookup("claim-timeout") != nil && c.claimTimeout < time.Second:
		return fmt.Errorf("--claim-timeout is %s; it must be at least 1s", c.claimTimeout)
	case c.format.binary && jobType == "":
		return errors.New("--binary requires --type")
	case jobType != "" && job.ValidateName(jobType) != "":
		return fmt.Errorf("invalid --type %q: the name %s", jobType, job.ValidateName(jobType))
	case c.cluster.Token != "" && c.cluster.TokenFile != "":
		return errors.New("both a token and a token file are set; remove one of them")
	}
	return nil
}

func (c *config) newClient() (*client.Client, error) {
	cluster := c.cluster
	cluster.UserAgent = "orrery-relay"
	cluster.Timeout = requestTimeout
	cluster.EnqueueTimeout = requestTimeout
	cluster.IgnoreEnvironment = true
	return client.New(cluster)
}
