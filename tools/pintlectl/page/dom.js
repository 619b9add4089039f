// Building and updating elements. A string always becomes a text node, never markup.

/** @typedef {Node | string | null | false} Child */

const SVG_TAGS = ['svg', 'path', 'line'];

/**
 * @param {string} spec a tag and its classes, as in "p.note.wide"
 * @param {(Child | Child[])[]} children
 * @returns {HTMLElement | SVGElement}
 */
export function el(spec, ...children) {
    const [tag, ...classes] = spec.split('.');
    const element = SVG_TAGS.includes(tag)
        ? document.createElementNS('http://www.w3.org/2000/svg', tag)
        : document.createElement(tag);
    element.classList.add(...classes);
    element.append(...children.flat().flatMap(child => child || []));
    return element;
}

/**
 * @param {HTMLElement | SVGElement} element
 * @param {Record<string, string | number>} attributes
 */
export function having(element, attributes) {
    for (const [name, value] of Object.entries(attributes)) {
        element.setAttribute(name, String(value));
    }
    return element;
}

/**
 * A part of a bar.
 * @param {string} kind
 * @param {number} share from 0 to 1
 */
export function fill(kind, share) {
    const element = el(`i.${kind}`);
    element.style.width = `${(Math.min(share || 0, 1) * 100).toFixed(2)}%`;
    return element;
}

/**
 * @param {HTMLElement | SVGElement} old
 * @param {HTMLElement | SVGElement} fresh
 */
function patchAttributes(old, fresh) {
    for (const name of old.getAttributeNames().filter(name => !fresh.hasAttribute(name))) {
        old.removeAttribute(name);
    }
    for (const {name, value} of Array.from(fresh.attributes)) {
        if (old.getAttribute(name) === value) {
            continue;
        }
        if (name === 'style') {
            old.style.cssText = value; // the content security policy forbids the attribute
        } else {
            old.setAttribute(name, value);
        }
    }
}

/** @param {Node | undefined} node */
function keyOf(node) {
    return node instanceof HTMLElement ? node.dataset.key : undefined;
}

/**
 * Whether the node has a key and only text, of which the user has selected something.
 * @param {Node | undefined} node
 */
function isHeld(node) {
    return node instanceof HTMLElement && keyOf(node) !== undefined && node.childElementCount === 0 &&
        getSelection()?.type === 'Range' && getSelection()?.containsNode(node, true);
}

/**
 * Lines the old children up with the fresh ones at `i`, so that an element with a key keeps its
 * node when others before it come or go. It moves no node, because that would end its focus.
 * @param {Node} parent
 * @param {Node[]} children
 * @param {number} i
 */
function align(parent, children, i) {
    const olds = Array.from(parent.childNodes).slice(i);
    const key = keyOf(children[i]);
    const at = olds.findIndex(old => keyOf(old) === key);
    if (key !== undefined && at >= 0) {
        olds.slice(0, at).forEach(old => old.remove());
    } else if (key !== undefined && olds.length > 0) {
        olds[0].before(children[i]);
    }
}

/**
 * Gives `parent` these children. Nodes that have not changed stay, and so does selected text. An
 * element with a key also keeps its old text while that is selected.
 * @param {Node} parent
 * @param {Node[]} children
 */
export function patch(parent, children) {
    children.forEach((fresh, i) => {
        align(parent, children, i);
        const old = parent.childNodes[i];
        if (old === fresh || (isHeld(old) && keyOf(old) === keyOf(fresh))) {
            return;
        }
        if (!old) {
            parent.appendChild(fresh);
        } else if (old.nodeName !== fresh.nodeName) {
            old.replaceWith(fresh);
        } else if (old instanceof HTMLElement || old instanceof SVGElement) {
            patchAttributes(old, /** @type {typeof old} */ (fresh));
            patch(old, Array.from(fresh.childNodes));
        } else if (old.nodeValue !== fresh.nodeValue) {
            old.nodeValue = fresh.nodeValue;
        }
    });
    while (parent.childNodes.length > children.length) {
        parent.childNodes[children.length].remove();
    }
}
