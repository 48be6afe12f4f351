package job

// SystemLimit is a fixed limit that keeps a single request from overloading a node or the cluster.
// Unlike a setting, it cannot be changed.
type SystemLimit struct {
	// Name is the name of the limit.
	Name string `json:"name"`
	// Value is the value of the limit. Sizes are in bytes and durations are in milliseconds. For a count, the
	// description field states what is counted.
	Value int64 `json:"value"`
	// Unit is the unit of the value.
	Unit SettingUnit `json:"unit"`
	// Description is a description of the limit.
	Description string `json:"description"`
}

// SettingUnit is the unit of a setting or system limit.
type SettingUnit uint8

// Units of settings and system limits.
const (
	// UnitDuration is a duration in milliseconds.
	UnitDuration SettingUnit = 0
	// UnitSize is a size in bytes.
	UnitSize SettingUnit = 1
	// UnitCount is a plain number. The description explains what is counted.
	UnitCount SettingUnit = 2
)

// String returns the unit's name as used in the API and CLI.
func (u SettingUnit) String() string { return enumName(unitNames[:], u) }

// MarshalText implements encoding.TextMarshaler.
func (u SettingUnit) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (u *SettingUnit) UnmarshalText(text []byte) error {
	return parseEnum(unitNames[:], "a unit", text, u)
}
