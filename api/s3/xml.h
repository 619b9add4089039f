/* xml.h - a server's answer as a tree of elements.
 *
 * What        Expat does the parsing. Attributes are dropped, and a document type is refused.
 * Callers     api/s3.
 * Thread      any.
 */
#ifndef API_S3_XML_H
#define API_S3_XML_H

#include "base/text.h"

#define S3_XML_DEPTH_MAX 16u
#define S3_XML_ELEMENTS_MAX 100000u /* a page of 1,000 objects has about a tenth of that */

struct s3_xml {
    const char *name;
    const char *text; /* "" if it has children */
    struct s3_xml *children, *next;
};

/* The root element. NULL: `text` is malformed, cut short or beyond the limits. */
const struct s3_xml *s3_xml_parse(struct arena *a, struct slice text);
/* The text of the first child with that name, or "". `element` may be NULL. */
const char *s3_xml_text(const struct s3_xml *element, const char *name);

#endif
