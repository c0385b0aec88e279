#include "lib/base/log.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <unistd.h>

#include "lib/base/cleanup.h"

enum {
	LOG_BLACKBOX_BYTES = 256 << 10,
	LOG_CRASH_DUMP_S = 5, /* writing the flight recorder must not keep a crashed daemon alive */
	LOG_LINE_MAX = 1024,
};

/* There is one log per process, because libqb has global state. */
static char log_blackbox_path[256];
static bool log_to_journal;
static const int log_crash_signals[] = {SIGSEGV, SIGABRT, SIGBUS, SIGFPE, SIGILL};

/* systemd provides device and inode of its journal stream; compares them with stderr. */
static bool log_stderr_is_journal(void)
{
	const char *stream = getenv("JOURNAL_STREAM");
	unsigned long long device, inode;
	struct stat st;

	if (!stream || sscanf(stream, "%llu:%llu", &device, &inode) != 2)
		return false;
	return fstat(STDERR_FILENO, &st) == 0 && st.st_dev == device && st.st_ino == inode;
}

/* Messages quote users and guests. Control characters are escaped, so that these can neither forge a line nor control
 * the reader's terminal. */
static void log_write_line(int32_t target, struct qb_log_callsite *cs, struct timespec *when, const char *msg)
{
	char line[LOG_LINE_MAX], escaped[4 * LOG_LINE_MAX], *to = escaped;

	/* The journal reads the priority from the start of the line (sd-daemon(3)), and adds time and name itself. */
	if (log_to_journal)
		snprintf(line, sizeof(line), "<%d>%s", cs->priority, msg);
	else
		qb_log_target_format(target, cs, when, msg, line);
	for (const unsigned char *c = (const unsigned char *)line; *c; c++) {
		if (*c < ' ' || *c == 0x7f)
			to += sprintf(to, "\\x%02x", *c);
		else
			*to++ = (char)*c;
	}
	fprintf(stderr, "%.*s\n", (int)(to - escaped), escaped);
}

static void log_on_crash(int sig)
{
	/* This is not async-signal-safe, but the process is lost anyway. If it hangs, the alarm ends it. SA_RESETHAND
	 * has restored the default action, so that a second fault ends it as well. */
	signal(SIGALRM, SIG_DFL);
	alarm(LOG_CRASH_DUMP_S);
	log_dump_blackbox();
	raise(sig);
}

static void install_crash_signal_handlers(void)
{
	struct sigaction action = {.sa_handler = log_on_crash, .sa_flags = (int)(SA_RESETHAND | SA_NODEFER)};

	for (size_t i = 0; i < ARRAY_SIZE(log_crash_signals); i++)
		sigaction(log_crash_signals[i], &action, NULL);
}

static void log_enable_target(int target, int priority)
{
	qb_log_filter_ctl(target, QB_LOG_FILTER_ADD, QB_LOG_FILTER_FILE, "*", (uint8_t)priority);
	qb_log_ctl(target, QB_LOG_CONF_MAX_LINE_LEN, LOG_LINE_MAX);
	qb_log_ctl(target, QB_LOG_CONF_ENABLED, QB_TRUE);
}

void log_open(const char *program, int debug, const char *blackbox_path)
{
	int priority = debug ? LOG_DEBUG : LOG_INFO, target;

	qb_log_init(program, LOG_DAEMON, (uint8_t)priority);
	qb_log_ctl(QB_LOG_SYSLOG, QB_LOG_CONF_ENABLED, QB_FALSE);
	log_to_journal = log_stderr_is_journal();
	target = qb_log_custom_open(log_write_line, NULL, NULL, NULL);
	qb_log_format_set(target, "%T %N %7p: %b");
	log_enable_target(target, priority);
	if (!blackbox_path || strlen(blackbox_path) >= sizeof(log_blackbox_path))
		return;
	strcpy(log_blackbox_path, blackbox_path);
	qb_log_ctl(QB_LOG_BLACKBOX, QB_LOG_CONF_SIZE, LOG_BLACKBOX_BYTES);
	/* The flight recorder also keeps messages that the log omits. */
	log_enable_target(QB_LOG_BLACKBOX, LOG_DEBUG);
	install_crash_signal_handlers();
}

void log_dump_blackbox(void)
{
	if (*log_blackbox_path)
		qb_log_blackbox_write_to_file(log_blackbox_path);
}

void log_close(void)
{
	if (*log_blackbox_path)
		for (size_t i = 0; i < ARRAY_SIZE(log_crash_signals); i++)
			signal(log_crash_signals[i], SIG_DFL);
	*log_blackbox_path = '\0';
	qb_log_fini();
}
