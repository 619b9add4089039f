/* clients.c - the command `clients`. The members have already escaped the users and keys. */
#include <inttypes.h>

#include "base/log.h"
#include "base/text.h"
#include "tools/cli/table.h"
#include "tools/pintlectl/commands.h"
#include "tools/pintlectl/insight.h"
#include "tools/pintlectl/print.h"
#include "tools/pintleutl/usage_report.h"

static const char *const head[] = {"client", "holds",  "age",    "watches",
                                   "behind", "unsent", "leases", "renews"};

static void fill_cells(struct arena *arena, const Pintlepb__ClientRow *row, const char **cells)
{
    struct bytes keys = {0};
    for (size_t i = 0; i < row->n_leases; i++) {
        for (size_t k = 0; k < row->leases[i]->n_keys; k++) {
            bytes_printf(&keys, "%s%s", keys.len > 0 ? ", " : "", row->leases[i]->keys[k]);
        }
    }
    char age[32];
    go_duration_format((int64_t)(row->age_ms / 1000 * 1000000000), age, sizeof(age));
    cells[0] = str_printf(arena, "%s%s%s", row->user, row->user[0] ? "@" : "", row->address);
    cells[1] = keys.len == 0 ? "-" : str_take_bytes(arena, &keys);
    cells[2] = row->is_closed ? "closed" : str_copy(arena, age);
    cells[3] = str_printf(arena, "%" PRIu64, row->watches);
    cells[4] = str_printf(arena, "%" PRId64, row->revisions_behind);
    cells[5] = usage_size_cell(arena, row->unsent_bytes);
    cells[6] = str_printf(arena, "%" PRIu64, row->lease_count);
    cells[7] = str_printf(arena, "%" PRIu64, row->renewed_count);
}

/* The member's name, or its id if no member list was fetched. */
static const char *member_label(struct arena *arena, const struct endpoint_list *endpoints,
                                uint64_t id)
{
    for (size_t i = 0; i < endpoints->n_members; i++) {
        if (endpoints->members[i].id == id && endpoints->members[i].name[0] != '\0') {
            return insight_escaped(arena, endpoints->members[i].name);
        }
    }
    return str_printf(arena, "%" PRIx64, id);
}

static void print_clients(const struct ctl *ctl, const struct endpoint_list *endpoints, size_t at,
                          const void *answer)
{
    const Pintlepb__ClientsResponse *clients = answer;
    if (ctl->format == FORMAT_JSON) {
        (void)print_message(ctl, answer);
        return;
    }
    const char **cells = xarena_calloc(ctl->arena, clients->n_rows + 1, sizeof(head));
    for (size_t i = 0; i < clients->n_rows; i++) {
        fill_cells(ctl->arena, clients->rows[i], cells + i * ARRAY_LEN(head));
    }
    (void)printf("%s, member %s, with %" PRIu64 " of the cluster's %" PRIu64 " leases\n",
                 insight_escaped(ctl->arena, endpoints->texts[at]),
                 member_label(ctl->arena, endpoints, clients->header->member_id),
                 clients->traced_leases, clients->leases);
    if (ctl->format == FORMAT_TABLE) {
        table_print(head, ARRAY_LEN(head), cells, clients->n_rows, stdout);
    } else {
        table_print_plain(head, ARRAY_LEN(head), 2, cells, clients->n_rows, stdout);
    }
    if (clients->left_out > 0) {
        (void)printf("Rows left out: %" PRIu64 " (see --limit)\n", clients->left_out);
    }
}

/* JSON keeps one object for each member, because scripts rely on that. */
static bool lacks_match(const struct ctl *ctl, const void *answer)
{
    const Pintlepb__ClientsResponse *clients = answer;
    return ctl->format != FORMAT_JSON && ctl->n_args == 1 && clients->n_rows == 0;
}

int clients_run(struct ctl *ctl)
{
    Pintlepb__ClientsRequest request = PINTLEPB__CLIENTS_REQUEST__INIT;
    request.limit = usage_flag_count(&ctl->flags, OPT_LIMIT);
    request.prefix = binary(slice_str(ctl->n_args == 1 ? ctl->args[0] : ""));
    return insight_ask_each(ctl, &request, insight_clients, print_clients, lacks_match);
}
