#include "lib/base/cpu_load.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"

/* The fields after "cpu" in proc(5). The first two already include the time of guests. */
enum { USER, NICE, SYSTEM, IDLE, IOWAIT, IRQ, SOFTIRQ, STEAL, TIMES };

static void update_cpu_load_average(double *average, double load, double passed_ms, double window_ms, double age_ms)
{
	*average += (load - *average) * passed_ms / (age_ms < window_ms ? age_ms : window_ms + passed_ms);
}

void cpu_load_add_sample(struct cpu_load *l, uint64_t cpu_ns, uint64_t now_ms)
{
	if (!l->at_ms || cpu_ns < l->cpu_ns) {
		*l = (struct cpu_load){.cpu_ns = cpu_ns, .at_ms = now_ms};
		return;
	}
	if (now_ms <= l->at_ms)
		return;
	double passed_ms = (double)(now_ms - l->at_ms), load = (double)(cpu_ns - l->cpu_ns) / 1e6 / passed_ms;

	l->age_ms += now_ms - l->at_ms;
	update_cpu_load_average(&l->load_1m, load, passed_ms, 60e3, (double)l->age_ms);
	update_cpu_load_average(&l->load_10m, load, passed_ms, 600e3, (double)l->age_ms);
	l->cpu_ns = cpu_ns;
	l->at_ms = now_ms;
}

int cpu_load_parse_proc_stat(const char *text, uint64_t *ret_cpu_ns)
{
	uint64_t ticks = 0;

	if (strncmp(text, "cpu ", 4) != 0)
		return -EINVAL;
	text += 4;
	for (int i = USER; i < TIMES; i++) {
		char *end;
		uint64_t value = strtoull(text, &end, 10);
		if (end == text)
			return -EINVAL;
		text = end;
		ticks += i == IDLE || i == IOWAIT || i == STEAL ? 0 : value;
	}
	*ret_cpu_ns = ticks * (1000000000u / (uint64_t)sysconf(_SC_CLK_TCK));
	return 0;
}

static int read_cpu_proc_file(const char *path, char *text, size_t size)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd >= 0 ? read(fd, text, size - 1) : -1;

	if (n <= 0)
		return -ENOENT;
	text[n] = '\0';
	return 0;
}

int cpu_load_read_proc_stat(uint64_t *ret_cpu_ns)
{
	char text[512];
	int rc = read_cpu_proc_file("/proc/stat", text, sizeof(text));

	return rc < 0 ? rc : cpu_load_parse_proc_stat(text, ret_cpu_ns);
}

double cpu_load_parse_pressure(const char *text, const char *kind)
{
	const char *line = strstr(text, kind), *average = line ? strstr(line, "avg60=") : NULL;

	return average ? strtod(average + strlen("avg60="), NULL) / 100 : 0;
}

double cpu_load_read_pressure(const char *path, const char *kind)
{
	char text[256];

	return read_cpu_proc_file(path, text, sizeof(text)) < 0 ? 0 : cpu_load_parse_pressure(text, kind);
}
