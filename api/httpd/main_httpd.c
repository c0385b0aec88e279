/* gantry-httpd: options, the service manager. The rest is in server.c. */
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <systemd/sd-daemon.h>
#include <uv.h>

#include "api/httpd/server.h"
#include "api/httpd/openapi.h"
#include "lib/base/log.h"
#include "lib/base/paths.h"

static const char usage[] = "Usage: gantry-httpd [OPTION]...\n"
			    "The cluster over HTTPS: an interface for programs, metrics, the web console.\n"
			    "\n"
			    "  -a, --address IP   listen on this address alone\n"
			    "  -p, --port N       and on this port (default 8443)\n"
			    "      --cert FILE    certificate (default: this host's own, of the cluster's CA)\n"
			    "      --key FILE     its key\n"
			    "  -w, --web DIRECTORY   the web console's files (default " PATH_WEB ")\n"
			    "  -s, --socket PATH  clusterd's socket\n"
			    "  -d, --debug        log more\n"
			    "      --openapi      print the OpenAPI description of the API\n"
			    "  -h, --help         show this and end\n"
			    "  -V, --version      show the version and end\n"
			    "\n"
			    "It may be ended at any time. See gantry-httpd(8).\n";

static int print_openapi(void)
{
	json_t *document = openapi_document();
	bool failed = json_dumpf(document, stdout, JSON_INDENT(2)) < 0 || puts("") < 0 || fflush(stdout) != 0;

	json_decref(document);
	return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}

/* -1: go on; else the exit status. */
static int read_httpd_options(int argc, char **argv, struct server_config *config, bool *debug)
{
	static const struct option options[] = {{"address", required_argument, NULL, 'a'},
						{"port", required_argument, NULL, 'p'},
						{"cert", required_argument, NULL, 'c'},
						{"key", required_argument, NULL, 'k'},
						{"web", required_argument, NULL, 'w'},
						{"socket", required_argument, NULL, 's'},
						{"debug", no_argument, NULL, 'd'},
						{"help", no_argument, NULL, 'h'},
						{"openapi", no_argument, NULL, 'o'},
						{"version", no_argument, NULL, 'V'},
						{0}};
	int c;

	while ((c = getopt_long(argc, argv, "a:p:w:s:dhV", options, NULL)) != -1) {
		switch (c) {
		case 'a':
			config->address = optarg;
			break;
		case 'p':
			config->port = atoi(optarg);
			break;
		case 'c':
			config->cert = optarg;
			break;
		case 'k':
			config->key = optarg;
			break;
		case 'w':
			config->web = optarg;
			break;
		case 's':
			config->socket = optarg;
			break;
		case 'd':
			*debug = true;
			break;
		case 'h':
			fputs(usage, stdout);
			return 0;
		case 'o':
			return print_openapi();
		case 'V':
			puts("gantry-httpd " GANTRY_VERSION);
			return 0;
		default:
			fputs("Try 'gantry-httpd --help'.\n", stderr);
			return 64;
		}
	}
	if (optind < argc) {
		fprintf(stderr, "gantry-httpd: unexpected argument '%s'; try 'gantry-httpd --help'\n", argv[optind]);
		return 64;
	}
	return -1;
}

int main(int argc, char **argv)
{
	struct server_config config = {.port = PORT_HTTPS,
				       .cert = PATH_PKI_CERT,
				       .key = PATH_PKI_KEY,
				       .socket = PATH_CTL_SOCKET,
				       .web = PATH_WEB};
	struct server *server;
	struct err err = {0};
	bool debug = false;
	int status = read_httpd_options(argc, argv, &config, &debug);

	if (status >= 0)
		return status;
	signal(SIGPIPE, SIG_IGN);
	log_open("gantry-httpd", debug, NULL);
	if (server_start_http(uv_default_loop(), &config, &server, &err) < 0) {
		log_error("gantry-httpd cannot start: %s", err.text);
		return 1;
	}
	sd_notify(0, "READY=1");
	log_notice("gantry-httpd %s on port %d", GANTRY_VERSION, config.port);
	/* Until a signal ends it: nothing here has to be kept. */
	return uv_run(uv_default_loop(), UV_RUN_DEFAULT);
}
