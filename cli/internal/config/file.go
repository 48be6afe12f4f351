package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/textfile"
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

// applyToFlag sets flag to the setting's value. A key=value flag is set once for each entry. Otherwise, a
// mapping is rejected, and only a slice flag accepts a list.
func (s fileSetting) applyToFlag(flags *pflag.FlagSet, flag *pflag.Flag) error {
	list, isSlice := flag.Value.(pflag.SliceValue)
	switch {
	case flag.Value.Type() == "key=value":
		for _, pair := range s.values {
			if err := flags.Set(flag.Name, pair); err != nil {
				return err
			}
		}
		return nil
	case s.isMapping:
		return errors.New("must be a value, not a nested mapping")
	case isSlice && s.isList:
		flag.Changed = true // unlike flags.Set, Replace does not mark the flag as set
		return list.Replace(s.values)
	case s.isList:
		return errors.New("must be a single value, not a list")
	}
	return flags.Set(flag.Name, s.values[0])
}

// readSettingsFile parses a configuration file. The file must be a single YAML document that maps
// setting names to scalars, or to lists or mappings of scalars.
func readSettingsFile(path string, names []string) (map[string]fileSetting, error) {
	text, err := textfile.Read(path, maxConfigFileBytes)
	if err != nil {
		return nil, fmt.Errorf("read the configuration file: %w", err)
	}

	docs, err := yamldoc.Read(text, yamldoc.DefaultLimits())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	switch {
	case len(docs) == 0:
		return nil, nil // empty, or only comments
	case len(docs) > 1:
		return nil, fmt.Errorf("%s: the file contains more than one YAML document", path)
	}

	root := docs[0].Content[0]
	if root.Kind == yaml.ScalarNode && root.Tag == "!!null" {
		return nil, nil
	}
	if root.Kind != yaml.MappingNode {
		return nil, fmt.Errorf("%s:%d: expected one setting per line, such as log-level: debug", path, root.Line)
	}

	settings := map[string]fileSetting{}
	for i := 0; i+1 < len(root.Content); i += 2 { // a mapping's keys and values alternate
		key, value := root.Content[i], root.Content[i+1]
		if err := addSetting(settings, key, value, names); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, key.Line, err)
		}
	}
	return settings, nil
}

// addSetting validates one key-value pair and adds it to settings. names lists the valid keys.
func addSetting(settings map[string]fileSetting, key, value *yaml.Node, names []string) error {
	name := key.Value
	if !slices.Contains(names, name) {
		if suggestion := textutil.ClosestMatch(name, names); suggestion != "" {
			return fmt.Errorf("unknown setting %q; did you mean %s?", textutil.TruncateRunes(name, 40), suggestion)
		}
		return fmt.Errorf("unknown setting %q; valid settings are %s", textutil.TruncateRunes(name, 40), strings.Join(names, ", "))
	}

	setting := fileSetting{lineNumber: value.Line}
	switch value.Kind {
	case yaml.ScalarNode:
		if value.Tag == "!!null" {
			return nil
		}
		setting.values = []string{value.Value}
	case yaml.SequenceNode:
		setting.isList = true
		for _, element := range value.Content {
			if element.Kind != yaml.ScalarNode || element.Tag == "!!null" {
				return fmt.Errorf("%s must be a list of plain values, without null or nested entries", name)
			}
			setting.values = append(setting.values, element.Value)
		}
	default: // a mapping
		setting.lineNumber = key.Line
		setting.isMapping = true
		for pair := range slices.Chunk(value.Content, 2) {
			entryKey, entryValue := pair[0], pair[1]
			if entryValue.Kind != yaml.ScalarNode || entryValue.Tag == "!!null" {
				return fmt.Errorf("%s: %q must have a plain value", name, textutil.TruncateRunes(entryKey.Value, 40))
			}
			setting.values = append(setting.values, entryKey.Value+"="+entryValue.Value)
		}
	}

	settings[name] = setting
	return nil
}
