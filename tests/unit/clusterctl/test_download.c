/* Downloads from a server that gives prepared responses, and the unpacking of what real packers write. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "clusterctl/import/url/download.h"
#include "clusterctl/import/url/unpack.h"
#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/cleanup_fd.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/view/image_url.h"

#define REPLY(status, headers, body) "HTTP/1.1 " #status " X\r\nConnection: close\r\n" headers "\r\n" body
#define V1 "ETag: \"1\"\r\n"
#define V2 "ETag: \"2\"\r\n"
/* The file has three bytes; with fewer the connection breaks. */
#define WHOLE(headers, body) REPLY(200, headers "Content-Length: 3\r\n", body)
#define PART(headers, range, body) REPLY(206, headers "Content-Range: bytes " range "\r\n", body)
#define REDIRECT(to) REPLY(302, "Location: " to "\r\n", "moved")
#define ABC_SHA256 "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
#define ABC_SHA512                                                                                                     \
	"DDAF35A193617ABACC417349AE20413112E6FA4E89A97EA20A9EEEE64B55D39A"                                             \
	"2192992A274FC1A836BA3C23A3FEEBBD454D4423643CE80E2A9AC94FA54CA49F"
#define REQUESTS_MAX 20

static struct {
	int listener;
	unsigned port;
	const char *const *replies; /* the last one is repeated */
	char requests[REQUESTS_MAX][1024];
	size_t n_requests;
	char directory[64], address[96];
	Gantry__ImportUrl url;
	struct download_file file;
	uint64_t cancel_at;
	struct err err;
} w;

static void *serve(void *unused)
{
	for (int fd; w.n_requests < REQUESTS_MAX && (fd = accept(w.listener, NULL, NULL)) >= 0; close(fd)) {
		char *request = w.requests[w.n_requests];
		ssize_t n = read(fd, request, sizeof(*w.requests) - 1);

		if (n <= 0) {
			close(fd);
			break;
		}
		request[n] = '\0';
		w.n_requests++;
		dprintf(fd, "%s", *w.replies);
		w.replies += w.replies[1] != NULL;
	}
	return NULL;
}

static int on_progress(void *data, const char *note, uint64_t done, uint64_t total)
{
	return w.cancel_at && done >= w.cancel_at ? -EINTR : 0;
}

static struct sockaddr_in server_address(void)
{
	return (struct sockaddr_in){AF_INET, htons((uint16_t)w.port), {htonl(INADDR_LOOPBACK)}};
}

static int begin(void **state)
{
	memset(&w, 0, sizeof(w));
	struct sockaddr_in address = server_address();

	w.listener = socket(AF_INET, SOCK_STREAM, 0);
	assert_int_equal(bind(w.listener, (struct sockaddr *)&address, sizeof(address)) | listen(w.listener, 8), 0);
	getsockname(w.listener, (struct sockaddr *)&address, &(socklen_t){sizeof(address)});
	w.port = ntohs(address.sin_port);
	sprintf(w.address, "http://me:hush@127.0.0.1:%u/a?key=hush", w.port);
	gantry__import_url__init(&w.url);
	w.url.url = w.address;
	assert_int_equal(chdir(mkdtemp(strcpy(w.directory, "/tmp/gantry-download-XXXXXX")) ?: ""), 0);
	w.file = (struct download_file){.fd = open("got", O_RDWR | O_CREAT, 0600),
					.max_bytes = LIMIT_DOWNLOAD_BYTES,
					.on_progress = on_progress,
					.err = &w.err};
	return setenv("no_proxy", "*", 1);
}

static int end(void **state)
{
	_cleanup_free_ char *command = str_printf("rm -r %s", w.directory);

	close(w.listener);
	close(w.file.fd);
	return system(command);
}

#define DOWNLOAD(...) download((const char *const[]){__VA_ARGS__, NULL})
static int download(const char *const *replies)
{
	struct sockaddr_in address = server_address();
	int last = socket(AF_INET, SOCK_STREAM, 0), rc;
	pthread_t server;

	w.replies = replies;
	w.n_requests = 0;
	assert_int_equal(download_file_set_size(&w.file, 0), 0);
	pthread_create(&server, NULL, serve, NULL);
	rc = download_url(&w.url, &w.file, 0);
	assert_int_equal(connect(last, (struct sockaddr *)&address, sizeof(address)), 0);
	close(last);
	pthread_join(server, NULL);
	assert_null(strstr(w.err.text, "hush"));
	return rc;
}

static void expect_abc(int rc)
{
	char got[8] = "";

	assert_string_equal(rc ? w.err.text : "", "");
	assert_int_equal(pread(w.file.fd, got, sizeof(got) - 1, 0), 3);
	assert_string_equal(got, "abc");
}

static void test_download_resumes_after_broken_connections(void **state)
{
	w.url.sha256 = ABC_SHA256;
	expect_abc(
		DOWNLOAD(WHOLE(V1, "a"), REPLY(503, "", "busy"), PART(V1, "1-2/3", "b"), "", PART(V1, "2-2/3", "c")));
	assert_non_null(strstr(w.requests[4], "\nRange: bytes=2-\r"));
	assert_non_null(strstr(w.requests[4], "\nIf-Range: \"1\"\r"));
}

static void test_download_restarts_if_server_has_no_ranges(void **state)
{
	w.url.sha512 = ABC_SHA512;
	expect_abc(DOWNLOAD(WHOLE(V1, "ab"), WHOLE(V1, "abc")));
}

static void test_download_never_joins_two_versions(void **state)
{
	static const char *const others[] = {PART(V2, "1-2/3", "bc"), PART(V1, "1-3/4", "bcd"), PART(V1, "2-2/3", "cc"),
					     REPLY(416, "", "")};

	for (size_t i = 0; i < ARRAY_SIZE(others); i++) {
		expect_abc(DOWNLOAD(WHOLE(V1, "x"), others[i], WHOLE(V2, "abc")));
		assert_null(strstr(w.requests[2], "Range"));
	}
}

static void test_download_resumes_only_with_validator_or_checksum(void **state)
{
	expect_abc(DOWNLOAD(WHOLE("ETag: W/\"1\"\r\n", "x"), WHOLE("", "abc")));
	assert_null(strstr(w.requests[1], "Range"));
	expect_abc(DOWNLOAD(WHOLE("Last-Modified: Mon, 01 Jan 2024 00:00:00 GMT\r\n", "a"), PART("", "1-2/3", "bc")));
	assert_non_null(strstr(w.requests[1], "If-Range: Mon, 01"));
	w.url.sha256 = ABC_SHA256;
	expect_abc(DOWNLOAD(WHOLE("", "a"), PART("", "1-2/3", "bc")));
	assert_non_null(strstr(w.requests[1], "Range: bytes=1-"));
}

static void test_download_gives_up_without_progress(void **state)
{
	assert_int_equal(DOWNLOAD(WHOLE("", "a")), -EREMOTEIO);
	assert_int_equal(w.n_requests, 1 + LIMIT_DOWNLOAD_ATTEMPTS);
	assert_int_equal(DOWNLOAD(REPLY(404, "", "no")), -EREMOTEIO);
	assert_int_equal(w.n_requests, 1);
	assert_int_equal(DOWNLOAD(REPLY(200, "", "")), -EREMOTEIO);
}

static void test_download_with_wrong_checksum_fails(void **state)
{
	w.url.sha256 = ABC_SHA256;
	assert_int_equal(DOWNLOAD(WHOLE("", "abd")), -EBADMSG);
	w.url.sha256 = "";
	w.url.sha512 = ABC_SHA512;
	assert_int_equal(DOWNLOAD(WHOLE("", "abd")), -EBADMSG);
}

static void test_redirects_are_bounded_and_only_to_http(void **state)
{
	_cleanup_free_ char *ftp = str_printf(REDIRECT("ftp://127.0.0.1:%u/a"), w.port);

	assert_int_equal(DOWNLOAD(REDIRECT("/again")), -EREMOTEIO);
	assert_int_equal(w.n_requests, 1 + LIMIT_DOWNLOAD_REDIRECTS);
	assert_int_equal(DOWNLOAD(REDIRECT("file:///etc/passwd")), -EREMOTEIO);
	assert_int_equal(DOWNLOAD(ftp), -EREMOTEIO);
	assert_non_null(strstr(w.err.text, "another protocol"));
}

static void test_redirect_to_other_host_gets_no_credentials(void **state)
{
	_cleanup_free_ char *other = str_printf(REDIRECT("http://localhost:%u/b"), w.port);

	expect_abc(DOWNLOAD(other, WHOLE("", "abc")));
	assert_non_null(strstr(w.requests[0], "Authorization"));
	assert_null(strstr(w.requests[1], "Authorization"));
}

static void test_download_is_bounded_by_size(void **state)
{
	w.file.max_bytes = 2;
	assert_int_equal(DOWNLOAD(WHOLE("", "a")), -EFBIG);
	assert_int_equal(DOWNLOAD(REPLY(200, "", "abc")), -EFBIG);
}

static void test_shown_url_has_no_credentials(void **state)
{
	/* "": it is refused. */
	static char *const rows[][2] = {
		{"https://me:hu@sh@a:1/b.xz?k=hush#hush", "https://a:1/b.xz"},
		{"HTTP://a?hush", "HTTP://a"},
		{"https://me:hush/1@a/b", ""},
		{"https://me:hush#1@a/b", ""},
		{"https:///me:hush@a/b", ""},
		{"https://a/hush\n", ""},
		{"ftp://me:hush@a/b", ""},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		w.url.url = rows[i][0];
		assert_int_equal(image_url_complete(&w.url, &w.err), *rows[i][1] ? 0 : -EINVAL);
		assert_string_equal(w.url.shown, rows[i][1]);
		assert_null(strstr(w.err.text, "hush"));
	}
	pb_set_string(&w.url.shown, NULL);
}

/* ---- unpacking ---- */

/* The script packs disk.raw, which is mostly zeros, into the file "packed". */
static int unpack(const char *script)
{
	_cleanup_free_ char *command = str_printf("rm -f packed disk.raw; echo > README; truncate -s 1M disk.raw; "
						  "seq 999 >> disk.raw; truncate -s 2M disk.raw; %s",
						  script);

	assert_int_equal(system(command), 0);
	_cleanup_close_ int fd = open("packed", O_RDONLY);
	assert_int_equal(download_file_set_size(&w.file, 0), 0);
	return unpack_layer(fd, &w.file);
}

static void test_packed_images_become_sparse_files(void **state)
{
	static const char *const scripts[] = {
		"xz -0 < disk.raw > packed",
		"gzip < disk.raw > packed",
		"zstd < disk.raw > packed",
		"bzip2 < disk.raw > packed",
		"tar -cf packed README disk.raw",
		"tar --sparse -cf packed disk.raw README",
		"cp disk.raw plain; ln -s /etc/passwd link.img; tar -cf packed link.img plain",
		"python3 -m zipfile -c packed README disk.raw",
	};
	struct stat st;

	for (size_t i = 0; i < ARRAY_SIZE(scripts); i++) {
		assert_int_equal(unpack(scripts[i]), 1);
		assert_int_equal(system("cmp got disk.raw") | fstat(w.file.fd, &st), 0);
		assert_true(st.st_blocks * 512 < st.st_size / 2);
	}
}

static void test_disks_and_ovas_are_not_unpacked(void **state)
{
	assert_int_equal(unpack("python3 -m zipfile -c z README; cat disk.raw z > packed"), 0);
	assert_int_equal(unpack("echo > a.ovf; tar -cf packed a.ovf disk.raw"), 0);
}

static void test_incomplete_or_ambiguous_archive_is_refused(void **state)
{
	assert_int_equal(unpack("xz -0 < disk.raw | head -c -40 > packed"), -EBADMSG);
	assert_int_equal(unpack("gzip < disk.raw | head -c -40 > packed"), -EBADMSG);
	assert_int_equal(unpack("zstd < disk.raw | head -c -10 > packed"), -EBADMSG);
	assert_int_equal(unpack("tar -c disk.raw | head -c -99999 > packed"), -EBADMSG);
	assert_int_equal(unpack("gzip < disk.raw | gzip > packed"), -EBADMSG);
	assert_int_equal(unpack("echo > b.qcow2; tar -cf packed disk.raw b.qcow2"), -EBADMSG);
}

static void test_unpacking_is_bounded_by_size(void **state)
{
	w.file.max_bytes = (2u << 20) - 1;
	assert_int_equal(unpack("gzip < disk.raw > packed"), -EFBIG);
	assert_int_equal(unpack("tar --sparse -cf packed disk.raw"), -EFBIG);
}

static void test_download_and_unpacking_can_be_cancelled(void **state)
{
	w.cancel_at = 1;
	assert_int_equal(unpack("gzip < disk.raw > packed"), -EINTR);
	assert_int_equal(DOWNLOAD(WHOLE(V1, "a")), -EINTR);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

static void test_download_has_a_proxy_of_its_own(void **state)
{
	_cleanup_free_ char *proxy = str_printf("http://127.0.0.1:%u", w.port);

	unsetenv("no_proxy");
	unsetenv("NO_PROXY");
	setenv("GANTRY_DOWNLOAD_PROXY", proxy, 1);
	expect_abc(DOWNLOAD(WHOLE("", "abc")));
	unsetenv("GANTRY_DOWNLOAD_PROXY");
	assert_non_null(strstr(w.requests[0], "GET http://"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_download_resumes_after_broken_connections),
		TEST(test_download_restarts_if_server_has_no_ranges),
		TEST(test_download_never_joins_two_versions),
		TEST(test_download_resumes_only_with_validator_or_checksum),
		TEST(test_download_gives_up_without_progress),
		TEST(test_download_with_wrong_checksum_fails),
		TEST(test_redirects_are_bounded_and_only_to_http),
		TEST(test_redirect_to_other_host_gets_no_credentials),
		TEST(test_download_is_bounded_by_size),
		TEST(test_download_has_a_proxy_of_its_own),
		TEST(test_shown_url_has_no_credentials),
		TEST(test_packed_images_become_sparse_files),
		TEST(test_disks_and_ovas_are_not_unpacked),
		TEST(test_incomplete_or_ambiguous_archive_is_refused),
		TEST(test_unpacking_is_bounded_by_size),
		TEST(test_download_and_unpacking_can_be_cancelled),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
