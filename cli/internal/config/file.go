package config

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"
)

// maxConfigFileBytes is the maximum size of a configuration file.
const maxConfigFileBytes = 1 << 20

// fileSetting is a setting read from a configuration file.
type fileSetting struct {
	lineNumber int
	// values holds the elements of a list setting, or the single value of a scalar setting. Null
	// settings are skipped and have no fileSetting.
	values []string
	isList bool
	// isMapping is set for a mapping, whose entries are in values as key=value.
	isMapping bool
}

func (s fileSetting) applyToFlag(flags *pflag.FlagSet, f *pflag.Flag) error {
	list, isSlice := f.Value.(pflag.SliceValue)
	switch {
	case f.Value.Type() == "key=value":
		for _, pair := range s.values {
			if err := flags.Set(f.Name, pair); err != nil {
				return err
			}
		}
		return nil
	case s.isMapping:
		return errors.New("must be a value, not a nested mapping")
	case isSlice && s.isList:
		f.Changed = true
		return list.Replace(s.values)
	case s.isList:
		return errors.New("must be a single value, not a list")
	}
	return flags.Set(f.Name, s.values[0])
}

// readSettingsFile parses a configuration file. The file must be a single YAML document that maps
// setting names to scalars, or to lists or mappings of scalars.
func readSettingsFile(path string, names []string) (map[string]fileSetting, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the configuration file: %w", err)
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxConfigFileBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the configuration file: %w", err)
	case len(text) > maxConfigFileBytes:
		return nil, fmt.Errorf("%s: the file exceeds the size limit of %d bytes", path, maxConfigFileBytes)
	}
	docs, err := yamldoc.Read(text, yamldoc.DefaultLimits())
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", path, err)
	case len(docs) == 0:
		return nil, nil // empty, or only comments
	case len(docs) > 1:
		return nil, fmt.Errorf("%s: the file contains more than one YAML document", path)
	}
	top := docs[0].Content[0]
	if top.Kind == yaml.ScalarNode && top.Tag == "!!null" {
		return nil, nil
	}
	if top.Kind != yaml.MappingNode {
		return nil, fmt.Errorf("%s:%d: expected one setting per line, such as log-level: debug", path, top.Line)
	}
	all := map[string]fileSetting{}
	for i := 0; i+1 < len(top.Content); i += 2 {
		key, value := top.Content[i], top.Content[i+1]
		if err := addSetting(all, key, value, names); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, key.Line, err)
		}
	}
	return all, nil
}

// addSetting validates one key-value pair and adds it to the given map of settings.
func addSetting(all map[string]fileSetting, key, value *yaml.Node, names []string) error {
	name := key.Value
	if !slices.Contains(names, name) {
		if suggestion := textutil.ClosestMatch(name, names); suggestion != "" {
			return fmt.Errorf("unknown setting %q; did you mean %s?", textutil.TruncateRunes(name, 40), suggestion)
		}
		return fmt.Errorf("unknown setting %q; valid settings are %s", textutil.TruncateRunes(name, 40), strings.Join(names, ", "))
	}
	s := fileSetting{lineNumber: value.Line}
	switch value.Kind {
	case yaml.ScalarNode:
		if value.Tag == "!!null" {
			return nil
		}
		s.values = []string{value.Value}
	case yaml.SequenceNode:
		s.isList = true
		for _, v := range value.Content {
			if v.Kind != yaml.ScalarNode || v.Tag == "!!null" {
				return fmt.Errorf("%s must be a list of plain values, without null or nested entries", name)
			}
			s.values = append(s.values, v.Value)
		}
	default:
		s.lineNumber = key.Line
		s.isMapping = true
		for pair := range slices.Chunk(value.Content, 2) {
			k, v := pair[0], pair[1]
			if v.Kind != yaml.ScalarNode || v.Tag == "!!null" {
				return fmt.Errorf("%s: %q must have a plain value", name, textutil.TruncateRunes(k.Value, 40))
			}
			s.values = append(s.values, k.Value+"="+v.Value)
		}
	}
	all[name] = s
	return nil
}
