package bundle

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"time"
)

// Bundle holds filtered diagnostics in memory. Its JSON form is the archive's manifest. It is not
// safe for concurrent use.
type Bundle struct {
	CreatedAt  time.Time `json:"created_at"`
	CLIVersion string    `json:"cli_version"`
	// Nodes maps each node's directory in the archive to the node's ID.
	Nodes   map[string]string `json:"nodes"`
	Missing []Missing         `json:"missing"`

	files   []file
	aliases aliases
}

// Missing describes something that could not be collected.
type Missing struct {
	Source string `json:"source"`
	Reason string `json:"reason"`
	// Detail is the full error. It is only for the user's terminal.
	Detail string `json:"-"`
}

type file struct {
	name string
	data []byte
}

// New returns an empty bundle.
func New(cliVersion string) *Bundle {
	return &Bundle{
		CreatedAt:  time.Now().UTC().Truncate(time.Second),
		CLIVersion: cliVersion,
		Nodes:      map[string]string{},
		Missing:    []Missing{},
		aliases:    aliases{},
	}
}

// Empty reports whether nothing has been collected.
func (b *Bundle) Empty() bool { return len(b.files) == 0 }

// WriteArchive writes the bundle as a gzip-compressed tar archive.
func (b *Bundle) WriteArchive(w io.Writer) error {
	manifest, err := marshal(b)
	if err != nil {
		return err
	}

	compressor := gzip.NewWriter(w)
	archive := tar.NewWriter(compressor)
	files := append([]file{{name: "manifest.json", data: manifest}}, b.files...)
	for _, f := range files {
		header := &tar.Header{
			Name:    "orrery-debug/" + f.name,
			Mode:    0o600,
			Size:    int64(len(f.data)),
			ModTime: b.CreatedAt,
		}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(f.data); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), compressor.Close())
}

func marshal(v any) ([]byte, error) {
	data, err := json.MarshalIndent(v, "", "  ")
	return append(data, '\n'), err
}
