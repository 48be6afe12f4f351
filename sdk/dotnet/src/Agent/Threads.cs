namespace Orrery;

/// <summary>
/// The agent runs on its own threads and never awaits. Timers and asynchronous I/O need the thread pool,
/// so an application that starves the pool would otherwise delay heartbeats and lose its leases.
/// </summary>
internal static class Threads
{
    /// <summary>Starts a thread that does not keep the process alive or inherit the caller's async-local values.</summary>
    public static Thread Start(string name, Action action)
    {
        var thread = new Thread(() => action()) { Name = name, IsBackground = true };
        thread.UnsafeStart();
        return thread;
    }
}
