// Usage: delay FSYNC_US RTT_US COMMAND...
//
// Runs a command for scripts/bench/cloud/cloud.sh, and delays its sync calls and the packets in netfilter queue 0.
// A seccomp filter intercepts the calls, so static and dynamic programs are treated alike. A netfilter
// queue works on kernels without netem, and the packets' contents stay in the kernel.
//
// This program is in C because it must wake on time when every core is busy. That takes a real-time
// thread that never waits for a runtime's other threads.

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nfnetlink_queue.h>
#include <linux/netlink.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
	CAPACITY = 1 << 16,
	// An event may be released this many microseconds early, so that close events share a wakeup.
	SLACK_US = 50,
};

// A queue holds delayed events in the order in which they are due.
static struct queue {
	struct event { uint64_t id; int64_t due; } events[CAPACITY];
	unsigned head, tail;
} syncs, packets;

static pid_t child;

static int64_t now_us(void) {
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec * 1000000LL + t.tv_nsec / 1000;
}

static void push(struct queue *q, uint64_t id, int64_t delay) {
	if (q->tail - q->head == CAPACITY) errx(1, "more than %d events are delayed", CAPACITY);
	q->events[q->tail++ % CAPACITY] = (struct event){id, now_us() + delay};
}

static uint64_t pop(struct queue *q) { return q->events[q->head++ % CAPACITY].id; }

// time_left returns the microseconds until the next event is due, or one second if there is none.
static int64_t time_left(struct queue *q) {
	return q->head == q->tail ? 1000000 : q->events[q->head % CAPACITY].due - now_us();
}

static int check(int result, const char *operation) {
	if (result < 0) err(1, "%s", operation);
	return result;
}

static int intercept_syncs(void) {
	struct sock_filter filter[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 3, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 2, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_msync, 1, 0),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
	};
	struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
	// WAIT_KILLABLE_RECV prevents a signal from restarting the delay.
	int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
	return check(syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program), "install the seccomp filter");
}

struct message {
	struct nlmsghdr header;
	struct nfgenmsg queue;
	char attributes[512];
};

static struct message new_message(int type) {
	return (struct message){.header = {offsetof(struct message, attributes), NFNL_SUBSYS_QUEUE << 8 | type, NLM_F_REQUEST}};
}

static void add_attribute(struct message *m, int type, const void *value, int size) {
	char *end = (char *)m + m->header.nlmsg_len;
	memcpy(end, &(struct nlattr){NLA_HDRLEN + size, type}, NLA_HDRLEN);
	memcpy(end + NLA_HDRLEN, value, size);
	m->header.nlmsg_len += NLA_HDRLEN + NLA_ALIGN(size);
}

static int intercept_packets(void) {
	int fd = check(socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER), "open a netlink socket");
	check(setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &(int){64 << 20}, sizeof(int)), "enlarge the netlink buffer");
	struct nfqnl_msg_config_cmd command = {.command = NFQNL_CFG_CMD_BIND};
	struct nfqnl_msg_config_params params = {.copy_mode = NFQNL_COPY_META};
	uint32_t length = htonl(CAPACITY), unsegmented = htonl(NFQA_CFG_F_GSO);
	struct message m = new_message(NFQNL_MSG_CONFIG);
	add_attribute(&m, NFQA_CFG_CMD, &command, sizeof command);
	add_attribute(&m, NFQA_CFG_PARAMS, &params, sizeof params);
	add_attribute(&m, NFQA_CFG_QUEUE_MAXLEN, &length, sizeof length);
	add_attribute(&m, NFQA_CFG_MASK, &unsegmented, sizeof unsegmented);
	add_attribute(&m, NFQA_CFG_FLAGS, &unsegmented, sizeof unsegmented);
	check(send(fd, &m, m.header.nlmsg_len, 0), "bind the packet queue");
	return fd;
}

static void receive_packets(int fd, int64_t delay) {
	struct message m;
	while (recv(fd, &m, sizeof m, MSG_DONTWAIT) > 0) {
		struct { struct nlattr attribute; uint32_t id; } first;
		memcpy(&first, m.attributes, sizeof first);
		if (m.header.nlmsg_type == NLMSG_ERROR || first.attribute.nla_type != NFQA_PACKET_HDR)
			errx(1, "unexpected netlink message of type %d", m.header.nlmsg_type);
		push(&packets, first.id, delay);
	}
	if (errno != EAGAIN) err(1, "read the packet queue");
}

static void release_packets(int fd) {
	if (time_left(&packets) > SLACK_US) return;
	struct nfqnl_msg_verdict_hdr verdict = {.verdict = htonl(NF_ACCEPT)};
	while (time_left(&packets) <= SLACK_US) verdict.id = pop(&packets);
	struct message m = new_message(NFQNL_MSG_VERDICT_BATCH);
	add_attribute(&m, NFQA_VERDICT_HDR, &verdict, sizeof verdict);
	check(send(fd, &m, m.header.nlmsg_len, 0), "release packets");
}

static void release_syncs(int fd) {
	while (time_left(&syncs) <= SLACK_US) {
		struct seccomp_notif_resp response = {.id = pop(&syncs), .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
		// ENOENT means that the caller was killed.
		if (ioctl(fd, SECCOMP_IOCTL_NOTIF_SEND, &response) < 0 && errno != ENOENT) err(1, "resume a sync call");
	}
}

static void forward_signal(int number) { kill(child, number); }

int main(int argc, char **argv) {
	if (argc < 4) errx(2, "usage: delay FSYNC_US RTT_US COMMAND...");
	int64_t sync_delay = atoll(argv[1]), packet_delay = atoll(argv[2]) / 2;
	int sync_fd = intercept_syncs(), packet_fd = intercept_packets();
	if ((child = check(fork(), "fork")) == 0) {
		prctl(PR_SET_PDEATHSIG, SIGTERM);
		execvp(argv[3], argv + 3);
		err(127, "%s", argv[3]);
	}
	signal(SIGINT, forward_signal);
	signal(SIGTERM, forward_signal);
	if (sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){1}) < 0)
		warn("delays will be longer under load, because real-time priority is unavailable");
	int child_fd = check(syscall(SYS_pidfd_open, child, 0), "watch the command");
	for (;;) {
		struct pollfd fds[] = {{child_fd, POLLIN}, {sync_fd, POLLIN}, {packet_fd, POLLIN}};
		int64_t wait = time_left(&syncs), packet_wait = time_left(&packets);
		if (packet_wait < wait) wait = packet_wait;
		if (wait < 0) wait = 0;
		// If a wakeup is imminent, new packets wait for it instead of each causing another.
		int count = wait <= 2 * SLACK_US ? 2 : 3;
		if (ppoll(fds, count, &(struct timespec){wait / 1000000, wait % 1000000 * 1000}, NULL) < 0 && errno != EINTR) err(1, "poll");
		if (fds[0].revents) break;
		struct seccomp_notif call = {0};
		if (fds[1].revents & POLLIN && ioctl(sync_fd, SECCOMP_IOCTL_NOTIF_RECV, &call) == 0) push(&syncs, call.id, sync_delay);
		release_syncs(sync_fd);
		release_packets(packet_fd);
		receive_packets(packet_fd, packet_delay);
	}
	int status;
	check(waitpid(child, &status, 0), "wait for the command");
	return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}
