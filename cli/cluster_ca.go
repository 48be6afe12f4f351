package cli

import (
	"encoding/pem"

	"github.com/spf13/cobra"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/keyring"
)

func newClusterCACmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "ca KEY_FILE",
		Short: "Print the CA certificate for nodes that use --tls-auto",
		Long: `Print the certificate of the CA that issues the HTTPS certificates of nodes that run with
--tls-auto. The command derives it from the cluster key file, without contacting a node. If
the file has several keys, it prints a certificate for each.

The certificate is not secret. Give it to clients with --ca-file or ORRERY_CA_FILE.`,
		Example: `  orrery cluster ca cluster.key > ca.pem`,
		Args:    oneArg("the cluster key file"),
		RunE: func(_ *cobra.Command, args []string) error {
			ring, err := keyring.Load(args[0])
			if err != nil {
				return err
			}

			var authorities api.CertificateAuthorities
			for _, der := range ring.HTTPSCAs() {
				text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
				authorities.Certificates = append(authorities.Certificates, text)
				a.out.PrintfUnlessJSON("%s", text)
			}

			if a.out.JSONMode {
				return a.out.PrintJSONLine(authorities)
			}
			return nil
		},
	}
}
