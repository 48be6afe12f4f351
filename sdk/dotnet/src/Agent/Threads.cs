namespace Orrery;

/// <summary>Keeps handlers that block from delaying each other, or the agent's heartbeats.</summary>
internal static class Threads
{
    /// <summary>
    /// Lets the pool start a thread for each slot without delay. After its first await, a handler
    /// may block a thread of the pool, which the connection also needs.
    /// </summary>
    public static void ReservePoolThreads(int slots)
    {
        ThreadPool.GetMinThreads(out var workers, out var completionPorts);
        ThreadPool.SetMinThreads(workers + slots, completionPorts);
    }

    /// <summary>Starts a thread that does not keep the process alive or inherit the caller's async-local values.</summary>
    public static Thread Start(string name, Action action)
    {
        var thread = new Thread(() => action()) { Name = name, IsBackground = true };
        thread.UnsafeStart();
        return thread;
    }
}
