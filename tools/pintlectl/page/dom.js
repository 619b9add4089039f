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

/**
 * Gives `parent` these children. Nodes that have not changed stay, and so does selected text.
 * @param {Node} parent
 * @param {Node[]} children
 */
export function patch(parent, children) {
    children.forEach((fresh, i) => {
        const old = parent.childNodes[i];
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
