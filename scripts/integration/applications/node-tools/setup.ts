// Installs fake timers before the SDK is loaded.
vi.useFakeTimers();
