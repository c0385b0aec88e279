#include "clusterctl/progress_line.h"

#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "lib/pb/pb.h"
#include "lib/view/selftest_view.h"
#include "lib/view/task_view.h"
#include "clusterctl/commands/domains/image_view.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"

#define WIDTH_DEFAULT 80

void progress_line_begin(struct progress_line *p, const struct invocation *inv)
{
	*p = (struct progress_line){.form = inv->progress, .stage = -1};
	p->tty = p->form == PROGRESS_TEXT && isatty(STDERR_FILENO) == 1;
}

static int terminal_width(void)
{
	struct winsize size = {0};

	return ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 1 ? size.ws_col : WIDTH_DEFAULT;
}

/* A line that is wider than the terminal cannot be overwritten. */
void progress_line_overwrite(struct progress_line *p, const char *text)
{
	if (!p->tty)
		return;
	fprintf(stderr, "\r%.*s\033[K", terminal_width() - 1, text);
	fflush(stderr);
	p->open = true;
}

void progress_line_erase(struct progress_line *p)
{
	if (p->open)
		fprintf(stderr, "\r\033[K");
	p->open = false;
}

/* Returns whether the text is new, and remembers it. */
static bool remember_progress_text(char **last, const char *text)
{
	if (strcmp(*last ? *last : "", text) == 0)
		return false;
	free(*last);
	*last = str_dup(text);
	return true;
}

static void print_progress_line(struct progress_line *p, const char *text)
{
	progress_line_erase(p);

	fprintf(stderr, "%s\n", text);
}

static void show_migration_progress(struct progress_line *p, const Gantry__CtlTask *now)
{
	const Gantry__MigrationProgress *m = now->progress;
	_cleanup_free_ char *line = task_migration_progress_text(now);
	int stage = task_migration_stage(now);
	uint32_t round = m ? m->round : 0;
	bool news = stage != p->stage || round != p->round || p->form == PROGRESS_ALL;

	/* A change of strategy gets a line that stays. */
	if (remember_progress_text(&p->note, m ? m->note : "") && p->note[0] != '\0')
		print_progress_line(p, p->note);
	if (stage == 0 || (now->task->remote && now->task->remote->error))
		news = remember_progress_text(&p->reason, line) || p->form == PROGRESS_ALL;
	p->stage = stage;
	p->round = round;
	if (p->tty)
		progress_line_overwrite(p, line);
	else if (news)
		print_progress_line(p, line);
}

/* Shows a save or restore; without a terminal only one line per step. Returns false if it has not started yet. */
static bool show_save_progress(struct progress_line *p, const Gantry__CtlTask *now)
{
	_cleanup_free_ char *line = image_save_progress_to_string(now);

	if (!line)
		return false;
	if (p->tty)
		progress_line_overwrite(p, line);
	else if (remember_progress_text(&p->note, now->progress->note) || p->form == PROGRESS_ALL)
		print_progress_line(p, line);
	return true;
}

/* Shows why a domain waits: for a host, or for something on its host, such as capacity in a pool. */
static void show_domain_wait_reason(struct progress_line *p, const Gantry__CtlTask *now)
{
	_cleanup_free_ char *line = task_domain_wait_reason(now);

	if (remember_progress_text(&p->reason, line) && line[0] != '\0')
		fprintf(stderr, "%s\n", line);
}

static void show_clone_progress(struct progress_line *p, const Gantry__CtlTask *now)
{
	_cleanup_free_ char *line = task_clone_progress_text(now->task), *failed = task_failed_clones_text(now->task);

	if (!now->ended) {
		progress_line_overwrite(p, line);
		return;
	}
	progress_line_erase(p);
	fputs(failed, stderr);
}

/* Prints each step that has ended. One that runs gets a line of its own only to say what it waits for. */
static void show_selftest_progress(struct progress_line *p, const Gantry__Selftest *t)
{
	for (; p->steps < t->n_steps; p->steps++) {
		const Gantry__SelftestStep *s = t->steps[p->steps];
		_cleanup_free_ char *line = selftest_view_step_line(s);

		if (s->state > GANTRY__SELFTEST_STATE__SELFTEST_STATE_RUNNING) {
			/* Without a text it was skipped because the test has ended early. */
			if (*s->text || s->state != GANTRY__SELFTEST_STATE__SELFTEST_STATE_SKIPPED)
				print_progress_line(p, line);
			continue;
		}
		if (!*s->text)
			progress_line_overwrite(p, line);
		else if (remember_progress_text(&p->note, line))
			print_progress_line(p, line);
		return;
	}
}

void progress_print_import_warnings(const Gantry__ImportPlan *plan)
{
	for (size_t i = 0; i < plan->n_notes; i++)
		fprintf(stderr, "clusterctl: warning: %s\n", plan->notes[i]);
	for (size_t i = 0; i < plan->n_findings; i++) {
		const Gantry__ImportFinding *f = plan->findings[i];

		fprintf(stderr, "clusterctl: %s: %s: %s%s%s\n",
			f->severity == GANTRY__EVENT_SEVERITY__EVENT_ERROR ? "error" : "warning", f->subject, f->text,
			*f->remedy ? "; " : "", f->remedy);
	}
}

static void show_import_steps(struct progress_line *p, const Gantry__Import *import)
{
	size_t unseen = import->step_count - p->steps;

	if (import->plan && !(p->plan && pb_equal(p->plan, import->plan))) {
		progress_line_erase(p);
		progress_print_import_warnings(import->plan);
		gantry__import_plan__free_unpacked(p->plan, NULL);
		p->plan = pb_clone(import->plan);
	}
	for (size_t i = unseen < import->n_steps ? import->n_steps - unseen : 0; i < import->n_steps; i++)
		if (p->form == PROGRESS_TEXT || p->form == PROGRESS_ALL)
			print_progress_line(p, import->steps[i]);
	p->steps = import->step_count;
}

void progress_line_show(struct progress_line *p, const Gantry__CtlTask *now)
{
	if (now->task->import && !now->task->import->plan_only)
		show_import_steps(p, now->task->import);
	if (p->form == PROGRESS_JSON) {
		output_print_streamed_object(OUTPUT_JSON, task_progress_to_json(now));
		fflush(stdout);
	} else if (p->form != PROGRESS_NONE && now->task->kind == GANTRY__TASK_KIND__TASK_KIND_CLONE) {
		show_clone_progress(p, now);
	} else if (p->form != PROGRESS_NONE && now->task->selftest) {
		show_selftest_progress(p, now->task->selftest);
	} else if (p->form != PROGRESS_NONE && !now->ended) {
		if (now->task->kind == GANTRY__TASK_KIND__TASK_KIND_MIGRATE)
			show_migration_progress(p, now);
		else if (!show_save_progress(p, now))
			show_domain_wait_reason(p, now);
		fflush(stderr);
	}
}

void progress_line_end(struct progress_line *p)
{
	if (p->open)
		fputc('\n', stderr);
	p->open = false;
	gantry__import_plan__free_unpacked(TAKE_PTR(p->plan), NULL);
	free(p->reason);
	free(p->note);
	p->reason = p->note = NULL;
}
